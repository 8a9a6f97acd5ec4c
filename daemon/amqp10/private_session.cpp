#include "daemon/amqp10/private_session.h"

#include <utility>

#include "daemon/amqp10/endings.h"
#include "daemon/log/trouble.h"
#include "proto/table.h"

namespace bellhop::amqp10 {

namespace {

constexpr std::string_view link_names[] = {"bellhop-publishes", "bellhop-management", "bellhop-management",
                                           "bellhop-probe"};

// A return whose header says only what the private channel reads.
void put_returned(Buffer& out, std::string_view exchange, std::string_view routing_key,
                  std::string_view message_id) {
  proto::put_return(out, private_channel_id, {proto::reply::no_route, "NO_ROUTE", exchange, routing_key});
  proto::HeaderEdits edits;
  edits.message_id = message_id;
  proto::put_content_header(out, private_channel_id, {}, edits, proto::frame_min_bytes);
}

// Replies add up their properties. A retry or a dead letter has to pass whatever its size.
bool is_oversized_hop(const v1::Sections& sections, Bytes header_payload) {
  if (sections.head_bytes + sections.footer_bytes <= v1::hop_sections_bytes_max) return false;
  const Bytes fields = proto::decode_content_header(header_payload).value().header_fields();
  return !proto::find_field(fields, error_header) && !proto::find_field(fields, retry_annotation);
}

}  // namespace

// --- what the relay says ---

void PrivateSession::on_relay_frame(const RelayOutput::Part& part) {
  if (part.type == proto::frame_method) return on_relay_method(part.bytes);
  if (awaits_close_ok_ || waiting_.empty() || waiting_.back().is_whole()) return;
  Request& request = waiting_.back();
  if (part.type == proto::frame_body) return put(request.body, part.bytes);
  put(request.header, part.bytes);
  const proto::ContentHeader header = proto::decode_content_header(request.header).value();
  request.body_bytes = header.body_bytes;
  request.body.reserve(header.body_bytes);
  request.message_id = header.text(proto::message_id);
  // proto::put_refused_publish only asks, by an expiration that 1.0 cannot carry.
  if (header.has(proto::expiration) && !proto::decimal_integer(header.text(proto::expiration)) &&
      header.body_bytes == 0)
    request.kind = Request::Kind::exchange_probe;
}

void PrivateSession::on_relay_method(Bytes payload) {
  namespace method = proto::method;
  using Kind = Request::Kind;
  const uint32_t number = proto::method_number(payload);
  if (number == method::channel_close_ok) awaits_close_ok_ = false;
  if (awaits_close_ok_) return;
  if (number == method::channel_open) {
    last_tag_ = 0;
    proto::put_empty_method(answers_, method::channel_open_ok, private_channel_id, 4);
  } else if (number == method::confirm_select || number == method::channel_close) {
    proto::put_empty_method(answers_, number + 1, private_channel_id);
  } else if (number == method::basic_publish) {
    const proto::Publish publish = proto::decode_publish(payload).value();
    waiting_.push_back({Kind::publish,
                        number,
                        std::string(publish.exchange),
                        std::string(publish.routing_key),
                        {},
                        ++last_tag_});
  } else if (number == method::basic_get) {
    waiting_.push_back({Kind::queue_probe, number, {}, proto::decode_get(payload).value().queue});
  } else if (auto topology = proto::decode_topology_method(payload)) {
    Request request{Kind::management, number};
    if (number == method::exchange_declare && topology->passive) {
      request = {Kind::exchange_probe, number, topology->name};
    } else {
      request.body = management_request(++last_request_id_, *topology);
    }
    request.topology = std::move(*topology);
    waiting_.push_back(std::move(request));
  }
}

void PrivateSession::renew_secret(std::string_view password) {
  Request request{Request::Kind::secret};
  v1::put_management_request(request.body, ++last_request_id_, "PUT", "/auth/tokens",
                             v1::binary_value(as_bytes(password)));
  // Before all that waits, which may need the new token.
  waiting_.insert(outgoing_.is_active() ? std::next(waiting_.begin()) : waiting_.begin(), std::move(request));
}

// --- what the broker says ---

void PrivateSession::on_broker_frame(const Composite& performative, Bytes payload) {
  if (!live_) return;
  const Descriptor kind = performative.descriptor;
  if (kind == Descriptor::begin) live_->window.on_begin(performative);
  if (kind == Descriptor::disposition) on_outcomes(performative);
  if (kind == Descriptor::detach) on_detach(performative);
  if (kind == Descriptor::end) on_end(performative);
  if (kind == Descriptor::transfer) {
    live_->window.on_transfer();
    put(response_, payload);
    if (!performative.flag(Transfer::more)) on_response();
  }
  if (kind == Descriptor::flow) {
    live_->window.on_flow(performative);
    if (const uint32_t handle = performative.u32(Flow::handle, handle_count); handle <= requests)
      live_->links[handle].limit =
          performative.u32(Flow::delivery_count) + performative.u32(Flow::link_credit);
  }
  if (kind != Descriptor::attach || performative.u32(Attach::handle) >= handle_count) return;
  const uint32_t handle = performative.u32(Attach::handle);
  // Without a terminus the link is refused, and a detach follows.
  if (!performative.has(performative.flag(Attach::role) == v1::role_sender ? Attach::source : Attach::target))
    return;
  OwnLink& link = live_->links[handle];
  link.is_attached = true;
  link.bytes_max = performative.u64(Attach::max_message_size);
  link.count = performative.u32(Attach::initial_delivery_count);
  if (handle != probes) return;
  link.is_detaching = true;
  bridge_.broker.put(channel_, {Descriptor::detach, {uint_value(probes), boolean_value(true)}});
}

void PrivateSession::on_outcomes(const Composite& disposition) {
  const auto ids = live_->window.ids_of(disposition);
  const Composite state = v1::composite_of(disposition[Disposition::state]);
  if (!ids) return;
  live_->sent.sweep(ids->first, ids->second, [&](uint64_t, const Request& sent) {
    const Value& error = state[v1::Rejected::error];
    if (state.descriptor == Descriptor::rejected && !error.is_null() &&
        reply_code_of(error) != proto::reply::internal_error) {
      const bool is_missing = reply_code_of(error) == proto::reply::not_found;
      is_missing
          ? refuse(refusal_of(proto::reply::not_found, "no exchange '" + sent.exchange + "'"), sent.method)
          : refuse(error);
      return true;
    }
    if (state.descriptor == Descriptor::released)
      put_returned(answers_, sent.exchange, sent.name, sent.message_id);
    if (state.descriptor == Descriptor::accepted || state.descriptor == Descriptor::released) {
      proto::put_ack(answers_, private_channel_id, sent.tag, false);
    } else {
      proto::put_nack(answers_, private_channel_id, sent.tag, false, false);
    }
    return true;
  });
}

void PrivateSession::on_response() {
  const Buffer bytes = std::exchange(response_, {});
  live_->links[responses].count++;
  if (!asked_) return;
  const Request request = *std::exchange(asked_, std::nullopt);
  const auto response = v1::decode_management_message(bytes);
  auto refusal = response ? refusal_in(response.value(), request.topology)
                          : refusal_of(proto::reply::internal_error, response.error());
  if (request.kind == Request::Kind::secret) {
    if (refusal)
      tell_trouble("login", "token", "the broker does not take the new password",
                   bridge_.state.who({{"reason", refusal->text}}));
  } else if (refusal) {
    refuse(std::move(*refusal), request.method);
  } else {
    put_success(answers_, private_channel_id, response.value(), request.topology);
  }
}

void PrivateSession::on_detach(const Composite& detach) {
  const uint32_t handle = detach.u32(Detach::handle);
  if (handle >= handle_count) return;
  if (handle == probes && live_->links[probes].is_detaching && asked_) {
    const Request request = *std::exchange(asked_, std::nullopt);
    if (request.method == proto::method::basic_publish) {
      refuse(refusal_of(proto::reply::precondition_failed, "invalid expiration"), request.method);
    } else if (request.kind == Request::Kind::queue_probe) {
      proto::put_empty_method(answers_, proto::method::basic_get_empty, private_channel_id, 1);
    } else {
      proto::put_declaration_ok(answers_, private_channel_id, request.topology);
    }
  } else {
    bridge_.broker.put(channel_, {Descriptor::detach, {uint_value(handle), boolean_value(true)}});
    refuse(detach[Detach::error]);
    if (handle == publishes) live_->sent = {};
  }
  live_->links[handle] = {};
}

void PrivateSession::on_end(const Composite& end) {
  bridge_.broker.put(channel_, {Descriptor::end});
  if (asked_ || !waiting_.empty() || !live_->sent.empty()) refuse(end[v1::End::error]);
  live_.reset();
  response_.clear();
}

// Of whatever is under way.
void PrivateSession::refuse(const Value& error) {
  const std::optional<Request> asked = std::exchange(asked_, std::nullopt);
  const Refusal refusal =
      refusal_of(reply_code_of(error), v1::composite_of(error).text(v1::ErrorField::description));
  const bool is_secret =
      asked ? asked->kind == Request::Kind::secret
            : live_->sent.empty() && !waiting_.empty() && waiting_.front().kind == Request::Kind::secret;
  if (!is_secret) return refuse(refusal, asked ? asked->method : proto::method::basic_publish);
  tell_trouble("login", "token", "the broker does not take the new password",
               bridge_.state.who({{"reason", refusal.text}}));
  if (!asked) waiting_.pop_front();
}

void PrivateSession::refuse(Refusal refusal, uint32_t method) {
  if (!refusal_) refusal_.emplace(std::move(refusal), method);
}

// --- sending ---

// Asks for the link if that has not happened. An empty address is none.
bool PrivateSession::has_link(Handle handle, std::string_view address, bool role) {
  OwnLink& link = live_->links[handle];
  if (std::exchange(link.is_asked, true)) return link.is_attached;
  const bool is_sender = role == v1::role_sender, is_paired = handle == requests || handle == responses;
  const Value remote = address.empty() ? Value{} : v1::string_value(address);
  const Value own = is_paired ? remote : Value{};
  Buffer source, target, properties;
  Composite attach{
      Descriptor::attach,
      {v1::string_value(link_names[handle]), uint_value(handle), boolean_value(role),
       v1::ubyte_value(is_paired ? v1::settle_mode_settled : v1::settle_mode_unsettled), v1::ubyte_value(0),
       v1::composite_value(source, {Descriptor::source, {is_sender ? own : remote}}),
       v1::composite_value(target, {Descriptor::target, {is_sender ? remote : own}})}};
  if (is_sender) attach[Attach::initial_delivery_count] = uint_value(0);
  if (is_paired) v1::put_map(properties, {{v1::symbol_value("paired"), boolean_value(true)}});
  attach[Attach::properties] = v1::encoded_value(properties);
  bridge_.broker.put(channel_, attach);
  return false;
}

// False: it has to wait, or is refused.
bool PrivateSession::begin_message(Handle handle, Request& request) {
  OwnLink& link = live_->links[handle];
  if (static_cast<int32_t>(link.limit - link.count) <= 0 || live_->window.room() == 0) return false;
  if (handle == requests) {
    outgoing_.set_raw(request.body.size());
    Composite flow;
    set_link_flow(flow, responses, {live_->links[responses].count, 1, false});
    live_->window.offer(Window::wide_frames, false);
    bridge_.broker.put_with(channel_, flow, live_->window);
  } else {
    const std::string to = v1::address_of(request.exchange, request.name);
    auto made = views_.from_view(outgoing_.sections(), proto::decode_content_header(request.header).value(),
                                 v1::ToBroker{to, true});
    if (const uint64_t size_bytes = outgoing_.sections().message_bytes();
        made && link.bytes_max != 0 && size_bytes > link.bytes_max)
      made = Error{"message size " + std::to_string(size_bytes) + " is larger than configured max size " +
                   std::to_string(link.bytes_max)};
    if (made && is_oversized_hop(outgoing_.sections(), request.header))
      made = Error{"the sections around the body have more than 320 KiB"};
    if (!made) {
      refuse(refusal_of(proto::reply::precondition_failed, made.error()), request.method);
      return false;
    }
  }
  link.count++;
  written_bytes_ = 0;
  outgoing_.begin(handle, handle == requests);
  return true;
}

// True: it has gone out, and is kept elsewhere.
bool PrivateSession::send(Request& request) {
  using Kind = Request::Kind;
  if (request.kind != Kind::publish && !live_->sent.empty()) return false;
  if (request.kind == Kind::exchange_probe || request.kind == Kind::queue_probe) {
    const bool is_of_queue = request.kind == Kind::queue_probe;
    has_link(probes, v1::address_of(request.exchange, request.name), is_of_queue);
    asked_ = std::move(request);
    return true;
  }
  if (!outgoing_.is_active()) {
    if (request.kind == Kind::publish) {
      if (!has_link(publishes, {}, v1::role_sender) || !begin_message(publishes, request)) return false;
    } else {
      const bool may_ask = has_link(requests, v1::management_address, v1::role_sender);
      if (!has_link(responses, v1::management_address, v1::role_receiver) || !may_ask ||
          !begin_message(requests, request))
        return false;
    }
  }
  Bytes body = Bytes(request.body).subspan(written_bytes_);
  const bool is_done = bridge_.broker.transfer(channel_, live_->window, outgoing_, body);
  written_bytes_ = request.body.size() - body.size();
  if (!is_done) return false;
  const uint64_t id = outgoing_.id().value_or(0);
  outgoing_.end();
  request.header = Buffer();
  request.body = Buffer();
  if (request.kind == Kind::publish) {
    live_->sent.add(id, std::move(request));
  } else {
    asked_ = std::move(request);
  }
  return true;
}

bool PrivateSession::pump() {
  bool has_moved = false;
  if (outgoing_.is_active() &&
      (!live_ || waiting_.empty() ||
       !live_->links[waiting_.front().kind == Request::Kind::publish ? publishes : requests].is_attached))
    outgoing_.end();
  while (!waiting_.empty() && waiting_.front().is_whole() && !asked_ &&
         (!refusal_ || outgoing_.is_active()) && !bridge_.broker.is_backed_up()) {
    if (!live_) {
      live_.emplace(Live{});
      live_->window.offer(Window::wide_frames, false);
      bridge_.broker.put_with(channel_, {Descriptor::begin}, live_->window);
    }
    if (!send(waiting_.front())) break;
    waiting_.pop_front();
    has_moved = true;
  }
  if (refusal_ && !outgoing_.is_active() && (!live_ || live_->sent.empty())) {
    const auto [refusal, method] = *std::exchange(refusal_, std::nullopt);
    proto::put_close(
        answers_, proto::method::channel_close, private_channel_id,
        {refusal.code, refusal.text, static_cast<uint16_t>(method >> 16), static_cast<uint16_t>(method)});
    awaits_close_ok_ = true;
    std::erase_if(waiting_, [](const Request& each) { return each.kind != Request::Kind::secret; });
  }
  if (answers_.empty()) return has_moved;
  bridge_.say_as_broker(answers_);
  answers_.clear();
  return true;
}

}  // namespace bellhop::amqp10
