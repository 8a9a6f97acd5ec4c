#include "daemon/amqp10/endings.h"

#include <algorithm>
#include <utility>

#include "daemon/log/trouble.h"

namespace bellhop::amqp10 {

namespace {

Buffer encoded_error(std::string_view condition, std::string_view text) {
  Buffer storage, encoded;
  v1::put_value(encoded, v1::error_value(storage, condition, text));
  return encoded;
}

}  // namespace

std::string_view condition_of(uint16_t reply_code) {
  using namespace proto::reply;
  if (reply_code == access_refused) return condition::unauthorized_access;
  if (reply_code == not_found) return condition::not_found;
  if (reply_code == resource_locked) return condition::resource_locked;
  if (reply_code == connection_forced) return condition::connection_forced;
  if (reply_code == frame_error) return condition::framing_error;
  if (reply_code == syntax_error) return condition::decode_error;
  if (reply_code == command_invalid) return condition::illegal_state;
  if (reply_code == not_allowed) return condition::not_allowed;
  if (reply_code == not_implemented) return condition::not_implemented;
  if (reply_code == resource_error) return condition::resource_limit_exceeded;
  return is_hard_error(reply_code) ? condition::internal_error : condition::precondition_failed;
}

uint16_t reply_code_of(const Value& error) {
  using namespace proto::reply;
  const Composite fields = v1::composite_of(error);
  // RabbitMQ 4.3 says precondition-failed for a queue that is down, where 0-9-1 gets a nack.
  if (v1::find_in_map(fields[v1::ErrorField::info], "reason").text() == "unavailable") return internal_error;
  const std::string_view said = fields.text(v1::ErrorField::condition);
  if (said == condition::unauthorized_access) return access_refused;
  if (said == condition::not_found || said == condition::resource_deleted) return not_found;
  if (said == condition::resource_locked) return resource_locked;
  if (said == condition::precondition_failed || said == condition::message_size_exceeded ||
      said == condition::invalid_field || said == condition::decode_error)
    return precondition_failed;
  return internal_error;
}

// --- who begins ---

void Endings::ask(AmqpLink& link) {
  if (link.publisher) link.partial.reset();
  links_.insert(link.channel);
  if (!std::exchange(link.end.is_asked, true))
    link.session.order.push_back({AmqpSession::Step::Kind::detach, {link.channel}});
}

void Endings::ask(AmqpSession& session) {
  sessions_.insert(session.channel);
  for (const auto& [handle, link] : session.links) {
    if (link->publisher) link->partial.reset();
  }
  if (!std::exchange(session.end.is_asked, true)) session.order.push_back({AmqpSession::Step::Kind::end, {}});
}

void Endings::on_client_detach(AmqpLink& link, Bytes frame) {
  link.end.client_said = true;
  link.end.client_frame.assign(frame.begin(), frame.end());
  ask(link);
}

void Endings::on_client_end(AmqpSession& session, Bytes frame) {
  session.end.client_said = true;
  session.end.client_frame.assign(frame.begin(), frame.end());
  ask(session);
}

void Endings::fail(AmqpLink& link, std::string_view condition, const std::string& text) {
  if (link.end.is_asked || link.end.broker_said) return;
  tell_trouble("link detached", subject_of_reason(text), "link detached by bellhop",
               bridge_.state.who({{"channel", link.channel}, {"condition", condition}, {"reason", text}}));
  link.end.error = encoded_error(condition, text);
  ask(link);
}

void Endings::fail(AmqpSession& session, std::string_view condition, const std::string& text) {
  if (session.is_ending()) return;
  tell_trouble("AMQP session ended", subject_of_reason(text), "AMQP session ended by bellhop",
               bridge_.state.who({{"condition", condition}, {"reason", text}}));
  session.end.error = encoded_error(condition, text);
  ask(session);
}

void Endings::close(AmqpLink& link) {
  if (link.end.client_said || link.session.end.client_said) bridge_.cancel(link);
  const bool was_open = bridge_.is_open(link);
  link.end.is_closing = true;
  links_.insert(link.channel);
  if (!was_open) return;
  Buffer frame;
  proto::put_close(frame, proto::method::channel_close, link.channel,
                   {proto::reply::success, "detached", 0, 0});
  bridge_.say_as_client(frame);
}

void Endings::close(AmqpSession& session) {
  session.end.is_closing = true;
  for (const auto& [handle, link] : session.links) {
    if (bridge_.is_open(*link)) link->ends_with_session = true;
    close(*link);
  }
}

void Endings::on_broker_detach(AmqpLink& link, const Composite& detach, Bytes frame) {
  if (link.end.broker_said) return;
  link.end.broker_frame.assign(frame.begin(), frame.end());
  lose_at_broker(link, detach[Detach::error]);
}

void Endings::on_broker_end(AmqpSession& session, const Composite& end, Bytes frame) {
  session.end.broker_said = true;
  session.end.broker_frame.assign(frame.begin(), frame.end());
  sessions_.insert(session.channel);
  for (const auto& [handle, link] : session.links) {
    if (!link->end.broker_said) lose_at_broker(*link, end[v1::End::error]);
  }
}

void Endings::lose_at_broker(AmqpLink& link, const Value& error) {
  link.end.broker_said = true;
  link.partial.reset();
  links_.insert(link.channel);
  Buffer frame;
  if (link.is_closed_up) {
    proto::put_empty_method(frame, proto::method::channel_close_ok, link.channel);
  } else {
    const std::string text = error.is_null() ? "closed" : error_text(error);
    proto::put_close(frame, proto::method::channel_close, link.channel,
                     {error.is_null() ? proto::reply::success : reply_code_of(error), text, 0, 0});
  }
  bridge_.say_as_broker(frame);
}

// --- what the relay says ---

void Endings::on_closed_up(AmqpLink& link) {
  link.is_closed_up = true;
  links_.insert(link.channel);
  if (link.end.broker_said)
    proto::put_empty_method(as_broker_, proto::method::channel_close_ok, link.channel);
}

void Endings::on_closed_down(AmqpLink& link, const std::optional<proto::Close>& reason) {
  link.is_closed_down = true;
  links_.insert(link.channel);
  if (!reason) return;
  proto::put_empty_method(as_client_, proto::method::channel_close_ok, link.channel);
  // The broker only answered, so the close is the relay's own.
  if (link.end.sent_to_broker && link.is_closed_up && link.end.error.empty() && link.end.client_frame.empty())
    link.end.error = encoded_error(condition_of(reason->reply_code), reason->reply_text);
}

// --- steps ---

// bellhop's own error goes before what the other side said.
void Endings::send_end(Leg& leg, uint16_t channel, Composite own, Bytes error, Bytes frame) {
  if (error.empty() && !frame.empty()) return leg.put_raw(frame);
  own[own.descriptor == Descriptor::detach ? size_t{Detach::error} : size_t{v1::End::error}] =
      v1::encoded_value(error);
  leg.put(channel, own);
}

bool Endings::advance(AmqpLink& link) {
  Ending& end = link.end;
  const AmqpSession& session = link.session;
  const Composite own{Descriptor::detach, {uint_value(link.handle), boolean_value(true)}};
  const bool is_due_up = end.broker_said ? end.client_said : link.is_closed_up && !link.ends_with_session;
  if (!end.sent_to_broker && is_due_up && !session.end.sent_to_broker && !session.end.broker_said) {
    end.sent_to_broker = true;
    send_end(bridge_.broker, session.channel, own, {}, end.client_frame);
    return true;
  }
  if (!end.sent_to_client && link.is_closed_down && !end.broker_frame.empty() &&
      !session.end.sent_to_client) {
    end.sent_to_client = true;
    send_end(bridge_.client, session.channel, own, end.error, end.broker_frame);
    return true;
  }
  if (!end.is_over() || bridge_.channel_of(link) != nullptr) return false;
  bridge_.links.remove(link);
  return true;
}

bool Endings::advance(AmqpSession& session) {
  Ending& end = session.end;
  const auto all_links = [&session](auto is_so) {
    return std::ranges::all_of(session.links, [&](const auto& each) { return is_so(*each.second); });
  };
  const auto is_over_up = [](const AmqpLink& link) { return link.is_closed_up || link.end.broker_said; };
  if (!end.sent_to_broker && (end.broker_said ? end.client_said : end.is_closing && all_links(is_over_up))) {
    end.sent_to_broker = true;
    send_end(bridge_.broker, session.channel, {Descriptor::end}, {}, end.client_frame);
    return true;
  }
  if (!end.sent_to_client && end.broker_said &&
      all_links([](const AmqpLink& link) { return link.is_closed_down; })) {
    end.sent_to_client = true;
    send_end(bridge_.client, session.channel, {Descriptor::end}, end.error, end.broker_frame);
    return true;
  }
  if (!end.is_over() ||
      !all_links([this](const AmqpLink& link) { return bridge_.channel_of(link) == nullptr; }))
    return false;
  bridge_.links.remove(session);
  return true;
}

bool Endings::pump() {
  if (links_.empty() && sessions_.empty()) return false;
  bool has_moved = !as_client_.empty() || !as_broker_.empty();
  bridge_.say_as_client(std::exchange(as_client_, {}));
  bridge_.say_as_broker(std::exchange(as_broker_, {}));
  std::erase_if(links_, [&](uint16_t channel) {
    while (bridge_.links.at(channel) != nullptr && advance(*bridge_.links.at(channel))) has_moved = true;
    return bridge_.links.at(channel) == nullptr;
  });
  std::erase_if(sessions_, [&](uint16_t channel) {
    while (bridge_.links.session(channel) != nullptr && advance(*bridge_.links.session(channel)))
      has_moved = true;
    return bridge_.links.session(channel) == nullptr;
  });
  return has_moved;
}

}  // namespace bellhop::amqp10
