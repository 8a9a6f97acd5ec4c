#include "test/unit/daemon/proxy/stories/reader.h"

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/context/store_order.h"
#include "test/unit/daemon/proxy/stories/setting.h"

namespace bellhop::test::model {

Reader::Reader(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan)
    : clock_(clock), store_(store), sidecar_(sidecar), plan_(plan) {
  const uint64_t within_ms = clock.one_in(4) ? 4000 : 250;
  for (uint64_t count = 4 + clock.below(12); count > 0; --count)
    clock.after(clock.one_in(2) ? 0 : clock.below(within_ms), [this] { send_mail(); });
  if (plan.has_full_parked_queue) {
    sidecar.broker.full.insert("mail.parked");
    clock.after(clock.below(4000), [this] { sidecar_.broker.full.erase("mail.parked"); });
  }
  connect();
}

// As another sidecar would have published it, or a library that writes no claim headers.
void Reader::send_mail() {
  using State = Store::Object::State;
  const std::string id = "m" + std::to_string(mail_.size());
  const size_t bytes = clock_.one_in(60) ? Message::frame_bytes_max + 100 : clock_.one_in(5) ? 9000 : 0;
  Mail& mail = mail_.emplace_back(Mail{clock_.one_in(20) ? "" : padded(id, bytes)});
  Message message{"", std::string(Broker::mail_queue), {}, mail.payload};
  Buffer fields;
  proto::put_field(fields, "own", id);
  if (const uint64_t kind = clock_.below(16); kind < 7 && !mail.payload.empty()) {
    const State state = kind == 0 ? (clock_.one_in(2) ? State::missing : State::corrupt) : State::whole;
    const std::string key = store_.add(mail.payload, epoch_ms(), state);
    mail.is_claim = true;
    mail.is_unreadable = state != State::whole;
    message.body = as_text(claim_of(key));
    if (!clock_.one_in(4)) put_claim_headers(fields, store_.claim(key), true);
  } else if (kind == 7) {
    message.body.insert(0, as_text(proto::claim_inline_prefix));
  }
  const Buffer header = header_frame(1, message.body.size(), id, fields);
  put(message.header, proto::whole_frame(header).payload);
  message.is_mail = true;
  sidecar_.broker.enqueue(std::move(message));
}

// --- what it does ---

void Reader::connect() {
  Life& life = lives_.emplace_back();
  life.client.emplace(clock_, sidecar_, "reader-" + std::to_string(lives_.size()), "reader",
                      Client::Calls{[this, &life] { on_open(life); },
                                    [this, &life](const proto::Frame& frame) { on_frame(life, frame); },
                                    [] {}, [this, &life] { end(life); }},
                      frame_bytes_max_);
}

void Reader::on_open(Life& life) {
  life.client->open_idle_channels(1, plan_.last_idle_channel);
  Buffer frames;
  if (plan_.is_transactional) frames = method_frame(1, proto::method::tx_select);
  proto::put_qos(frames, 1, clock_.one_in(4) ? 1 : 8);
  ask(life, frames, proto::method::basic_qos_ok);
  act_later(life);
}

void Reader::act_later(Life& life) {
  const bool has_work =
      !life.held.empty() || life.awaited != 0 || sidecar_.broker.has_ready(Broker::mail_queue);
  const bool is_stuck = life.held.empty() && (life.awaits_get || life.is_consuming);
  clock_.set_timer(1 + clock_.below(has_work && !is_stuck ? 20 : 200), [this, &life] {
    if (life.is_over) return;
    act(life);
    act_later(life);
  });
}

void Reader::act(Life& life) {
  if (life.awaited != 0) return;
  const bool has_ready = sidecar_.broker.has_ready(Broker::mail_queue);
  if (plan_.way == Way::consumes && !life.is_consuming)
    return ask(life, consume(1, Broker::mail_queue, clock_.one_in(2) ? "m" : ""),
               proto::method::basic_consume_ok);
  if (mishaps_left_ != 0 && clock_.one_in(6)) return have_mishap(life);
  if (!life.awaits_get && !life.held.empty() && clock_.one_in(10)) return ask_anything(life);
  const bool may_get = plan_.way != Way::consumes && !life.awaits_get && has_ready;
  // A commit would be a second request while the get waits for its answer.
  if (!life.held.empty() && !(may_get && clock_.one_in(2)) && !(plan_.is_transactional && life.awaits_get)) {
    // Drawn first, because compilers evaluate arguments in different orders.
    const auto outcome = clock_.one_in(8) ? Broker::Settled::rejected : Broker::Settled::acked;
    settle(life, clock_.one_in(2), outcome);
  }
  if (!may_get || life.awaited != 0) return;
  life.awaits_get = true;
  life.client->send(get(1, Broker::mail_queue, plan_.way == Way::gets_without_ack));
  expect_soon(
      life, [&life, request = ++life.requests] { return life.requests != request || !life.awaits_get; },
      "a get has no answer");
}

// Less than the second after which a session looks at its waits anyway.
void Reader::expect_soon(const Life& life, const std::function<bool()>& holds, const std::string& otherwise) {
  if (!plan_.is_prompt) return;
  clock_.after(700, [this, &life, holds, otherwise] {
    clock_.expect(life.is_over || holds(), otherwise + " after 700 ms");
  });
}

void Reader::ask(Life& life, const Buffer& frames, uint32_t answer) {
  life.awaited = answer;
  // bellhop may have to settle a delivery while the reader's transaction is open.
  const bool ends_transaction =
      answer == proto::method::tx_commit_ok || answer == proto::method::tx_rollback_ok;
  ends_transaction&& clock_.one_in(2) ? life.client->send_haltingly(frames, clock_.below(100))
                                      : life.client->send(frames);
  expect_soon(
      life, [&life, request = ++life.requests] { return life.requests != request || life.awaited == 0; },
      "a request of the reader has no answer");
}

// Any one of the deliveries that it holds, or that one and all older ones.
void Reader::settle(Life& life, bool is_multiple, Broker::Settled how) {
  const auto last = life.held.begin() + static_cast<ptrdiff_t>(clock_.below(life.held.size()));
  const auto first = is_multiple ? life.held.begin() : last;
  const bool is_all = is_multiple && last + 1 == life.held.end();
  clock_.note(life.client->name + " settles " + (is_multiple ? "up to " : "") + std::to_string(*last) +
              (is_all ? ", its last" : ""));
  Buffer frames;
  if (how == Broker::Settled::acked) {
    frames = ack(1, *last, is_multiple);
  } else if (is_multiple || clock_.one_in(2)) {
    proto::put_nack(frames, 1, *last, is_multiple, how == Broker::Settled::requeued);
  } else {
    proto::put_reject(frames, 1, *last, how == Broker::Settled::requeued);
  }
  if (plan_.is_transactional && clock_.one_in(4))
    return ask(life, joined({frames, method_frame(1, proto::method::tx_rollback)}),
               proto::method::tx_rollback_ok);
  for (auto each = first; each <= last; ++each) life.settled[*each] = how;
  expect_soon(
      life,
      [this, &life, tag = *last] { return sidecar_.broker.unsettled(life.client->name, tag) == nullptr; },
      "the broker has not heard of the reader's word");
  life.held.erase(first, last + 1);
  if (!plan_.is_transactional) return life.client->send(frames);
  ask(life, joined({frames, method_frame(1, proto::method::tx_commit)}), proto::method::tx_commit_ok);
}

// bellhop answers the first itself, and changes the last.
void Reader::ask_anything(Life& life) {
  namespace method = proto::method;
  const auto declaration = [](uint32_t number, std::string_view name, uint8_t bits) {
    return method_frame(1, number, [&](Buffer& out) {
      put_u16(out, 0);
      put_shortstr(out, name);
      if (number == method::exchange_declare) put_shortstr(out, "direct");
      out.push_back(bits);
      put_u32(out, 0);
    });
  };
  constexpr uint8_t passive = 1, exclusive = 4, nowait = 16;
  const Buffer flow = method_frame(1, method::channel_flow, [](Buffer& out) { out.push_back(1); });
  const uint64_t kind = clock_.below(3);
  if (kind == 0)
    return ask(life, declaration(method::exchange_declare, "bellhop.next", passive),
               method::exchange_declare_ok);
  if (kind == 1)
    return ask(life, declaration(method::queue_declare, "own", exclusive), method::queue_declare_ok);
  ask(life, joined({declaration(method::queue_declare, "own", exclusive | nowait), flow}),
      method::channel_flow_ok);
}

void Reader::have_mishap(Life& life) {
  namespace method = proto::method;
  mishaps_left_--;
  const uint64_t kind = clock_.below(7);
  const bool may_ask = !life.awaits_get;
  if (kind < 2 && may_ask) {
    clock_.note(life.client->name + " recovers");
    life.held.clear();
    ask(life, method_frame(1, method::basic_recover, [](Buffer& out) { out.push_back(1); }),
        method::basic_recover_ok);
  } else if (kind == 2 && life.is_consuming) {
    ask(life, cancel(1, life.consumer_tag), method::basic_cancel_ok);
  } else if (kind == 3) {
    ask(life, close(1, 200, "bye"), method::channel_close_ok);
  } else if (kind == 4) {
    life.has_dropped_socket = clock_.one_in(2);
    life.requests++;
    life.awaited = method::connection_close_ok;
    if (!life.has_dropped_socket) return life.client->close();
    life.client->leave(false);
    end(life);
  } else if (!life.held.empty() && may_ask) {
    settle(life, clock_.one_in(2), Broker::Settled::requeued);
  }
}

void Reader::end(Life& life) {
  if (!std::exchange(life.is_over, true))
    clock_.after(life.client->is_open() ? 50 : 500, [this] { connect(); });
}

// --- what it hears ---

void Reader::on_frame(Life& life, const proto::Frame& frame) {
  namespace method = proto::method;
  const uint32_t number = method_of(frame);
  const auto expect_in_turn = [&](bool holds) {
    if (!holds) clock_.expect(false, "the reader gets '" + shown(frame.raw).substr(0, 40) + "' out of turn");
  };
  expect_in_turn(life.arriving.has_value() == (number == 0));
  if (number == 0) {
    if (life.arriving && life.arriving->add(frame))
      on_delivery(life, *std::exchange(life.arriving, std::nullopt));
  } else if (number == method::basic_deliver) {
    expect_in_turn(life.is_consuming);
    life.arriving.emplace(Message{"", ""}).tag = proto::decode_deliver(frame.payload).value().delivery_tag;
  } else if (number == method::basic_get_ok || number == method::basic_get_empty) {
    expect_in_turn(std::exchange(life.awaits_get, false));
    if (number == method::basic_get_ok)
      life.arriving.emplace(Message{"", ""}).tag = proto::decode_get_ok(frame.payload).value().delivery_tag;
  } else if (number == method::connection_close) {
    life.client->send(connection_close_ok());
    end(life);
  } else if (number != method::channel_open_ok && number != method::tx_select_ok) {
    expect_in_turn(number == life.awaited);
    life.awaited = number == method::channel_close_ok ? uint32_t{method::connection_close_ok} : 0;
    if (number == method::channel_close_ok) life.client->close();
    if (number == method::basic_consume_ok)
      life.consumer_tag = proto::decode_consume_ok(frame.payload).value();
    if (number == method::basic_consume_ok || number == method::basic_cancel_ok)
      life.is_consuming = number == method::basic_consume_ok;
  }
}

void Reader::on_delivery(Life& life, const Message& message) {
  const Mail* const mail = mail_of(message);
  const std::string id = message.id();
  const Bytes fields = message.properties().header_fields();
  clock_.expect(mail != nullptr && !mail->is_unreadable && message.body == mail->payload &&
                    header_text(fields, "own") == id && !proto::find_field(fields, claim_key_header),
                id + " is not handed over as it was sent");
  clock_.expect(std::exchange(life.last_tag, message.tag) < message.tag, id + " is overtaken or repeated");
  if (plan_.way == Way::gets_without_ack) {
    life.settled[message.tag] = Broker::Settled::acked;
  } else if (life.awaited != proto::method::basic_recover_ok) {
    life.held.push_back(message.tag);
  }
}

std::string Reader::what_waits() const {
  const Life& life = lives_.back();
  return !life.is_over && (life.awaited != 0 || life.awaits_get) ? "the reader waits for an answer" : "";
}

// --- the checks ---

Reader::Mail* Reader::mail_of(const Message& message) {
  const std::string id = message.id();
  return id.starts_with('m') ? &mail_.at(std::stoul(id.substr(1))) : nullptr;
}

Reader::Life& Reader::life_of(const Broker::Peer& peer) {
  return *std::ranges::find(lives_, peer.name, [](const Life& each) { return each.client->name; });
}

// The broker does with a delivery what the reader has said. Of itself, bellhop only requeues one, or
// acknowledges one that it has parked or that a get without ack has taken.
void Reader::on_settled(const Message& message, const Broker::Peer& peer, Broker::Settled how) {
  deliveries_max_ = std::max(deliveries_max_, message.acquisitions + 1);
  Life& life = life_of(peer);
  Mail& mail = *mail_of(message);
  const auto said = life.settled.find(message.tag);
  if (said != life.settled.end()) {
    if (how != Broker::Settled::requeued) mail.settlements++;
    return clock_.expect(said->second == how, message.id() + " is not settled as the reader has said");
  }
  if (how == Broker::Settled::requeued) return;
  if (how == Broker::Settled::rejected && plan_.rejects_unreadable &&
      (mail.is_unreadable || has_met_bad_store(mail)))
    return;
  const bool is_acked = how == Broker::Settled::acked;
  if (is_acked && mail.parks != 0) return;
  clock_.expect(is_acked && plan_.way == Way::gets_without_ack,
                message.id() + " is settled without the reader");
  life.acked_for_get[message.tag] = message.id();
}

void Reader::on_taken_back(const Message& message, const Broker::Peer& peer) {
  life_of(peer).taken_back[message.tag] = message.id();
  mail_of(message)->spare_copies++;
  deliveries_max_ = std::max(deliveries_max_, message.acquisitions + 1);
}

// A delivery with a high count does not wait long for a slow store, and not at all for an absent one.
bool Reader::has_met_bad_store(const Mail& mail) const {
  constexpr int64_t worn_from = 2;
  return mail.is_claim &&
         (store_.has_outlasted(mail.payload, Setting::hold_ms_max) ||
          (store_.history_of(mail.payload).has_failed_read && deliveries_max_ >= worn_from) ||
          store_.latency_ms_max > stalled_after_ms);
}

void Reader::on_routed(const Message& message, const std::string& to) {
  Mail* const mail = mail_of(message);
  if (mail == nullptr) return;
  const std::string id = message.id();
  mail->parks++;
  clock_.expect(to == "mail.parked" && store_.payload_of(message.body) == mail->payload,
                id + " is not parked as it was sent");
  clock_.expect(mail->is_unreadable || clock_.excuses(has_met_bad_store(*mail), manual::store_away),
                id + " is parked without a reason");
}

void Reader::on_confirm_lost(const Message& message) {
  if (Mail* const mail = mail_of(message)) mail->spare_copies++;
}

void Reader::judge() {
  std::erase_if(sidecar_.broker.kept, [](const auto& each) { return each.first == "mail.parked"; });
  for (const Life& life : lives_) {
    const Client& client = *life.client;
    for (const auto& [tag, id] : life.taken_back) {
      const auto said = life.settled.find(tag);
      clock_.expect(said == life.settled.end() || said->second == Broker::Settled::requeued ||
                        clock_.excuses(client.was_hit() || client.peer()->was_blocked, manual::at_least_once),
                    id + " comes again, although the reader has settled it");
    }
    for (const auto& [tag, id] : life.acked_for_get) {
      clock_.expect(
          life.settled.contains(tag) ||
              excuses_loss(clock_, life.has_dropped_socket || (client.was_hit() && client.wire->is_full()),
                           manual::no_ack_losses),
          id + " is acknowledged for a get, but not handed over");
    }
  }
  for (size_t index = 0; index < mail_.size(); ++index) {
    const Mail& mail = mail_[index];
    const size_t ends = mail.parks + mail.settlements;
    clock_.expect(ends <= 1 || clock_.excuses(ends <= 1 + mail.spare_copies, manual::at_least_once),
                  "m" + std::to_string(index) + " is parked and also repeated");
  }
}

}  // namespace bellhop::test::model
