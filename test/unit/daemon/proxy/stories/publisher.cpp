#include "test/unit/daemon/proxy/stories/publisher.h"

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"

namespace bellhop::test::model {

Publisher::Publisher(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan)
    : clock_(clock), store_(store), sidecar_(sidecar), plan_(plan) {
  connect();
}

// --- what it does ---

void Publisher::connect() {
  Life& life = lives_.emplace_back();
  life.first_letter = letters_.size();
  life.client.emplace(clock_, sidecar_, "publisher-" + std::to_string(lives_.size()), "publisher",
                      Client::Calls{[this, &life] { on_open(life); },
                                    [this, &life](const proto::Frame& frame) { on_frame(life, frame); },
                                    [] {}, [this, &life] { end(life); }});
}

void Publisher::on_open(Life& life) {
  life.client->open_idle_channels(1, channel());
  Buffer frames;
  if (plan_.mode == Mode::confirms)
    proto::put_empty_method(frames, proto::method::confirm_select, channel(), 1);
  if (plan_.mode == Mode::transactions) frames = method_frame(channel(), proto::method::tx_select);
  if (!frames.empty()) life.client->send(frames);
  act_later(life);
}

void Publisher::act_later(Life& life) {
  if (bursts_left_ == 0) return;
  clock_.after(clock_.below(pause_ms_max_), [this, &life] {
    if (!life.is_over) act(life);
  });
}

void Publisher::act(Life& life) {
  bursts_left_--;
  Buffer frames;
  const size_t first = letters_.size();
  for (uint64_t count = 1 + clock_.below(6); count > 0; --count) put(frames, any_letter(life));
  const bool leaves = plan_.ending && bursts_left_ != 0 && clock_.one_in(3);
  if (plan_.mode == Mode::transactions && !leaves) {
    const bool commits = !clock_.one_in(3);
    for (size_t index = first; index < letters_.size(); ++index)
      letters_[index].outcome = commits ? Outcome::committing : Outcome::rolled_back;
    put(frames, method_frame(channel(), commits ? proto::method::tx_commit : proto::method::tx_rollback));
    life.awaits_tx_end = true;
  }
  plan_.halts ? life.client->send_haltingly(frames, clock_.below(30)) : life.client->send(frames);
  if (leaves) return leave(life, *plan_.ending);
  if (!life.awaits_tx_end) act_later(life);
  if (!plan_.is_prompt) return;
  // Less than the second after which a session looks at its waits anyway.
  clock_.after(700, [this, &life, last = letters_.size() - 1] {
    const Outcome outcome = letters_[last].outcome;
    clock_.expect(life.is_over || plan_.mode == Mode::plain ||
                      (outcome != Outcome::none && outcome != Outcome::committing),
                  letters_[last].message.id() + " has no outcome long after its publish");
  });
}

// From 30 bytes on it needs the store. One that looks like a claim must not be taken for one.
std::string Publisher::next_body(const std::string& id) {
  if (nacked_body_.size() >= 30 && clock_.one_in(2)) return nacked_body_;
  const uint64_t kind = clock_.below(12);
  if (kind == 0) return "";
  if (kind == 1) return std::string(as_text(proto::claim_check_prefix)) + id;
  if (kind == 2) return padded(id, 6000);
  return padded(id, kind < 6 ? 40 : 0);
}

Buffer Publisher::next_letter(Life& life, Address address, std::string exchange, std::string key) {
  const std::string id = "l" + std::to_string(letters_.size());
  Message message{std::move(exchange), std::move(key), {}, address == Address::refused ? id : next_body(id)};
  message.is_mandatory = clock_.one_in(2);
  Buffer fields, frames;
  if (clock_.one_in(2)) proto::put_field(fields, "own", id);
  const Buffer bare = header_frame(channel(), message.body.size(), id, fields);
  message.header.assign(proto::whole_frame(bare).payload.begin(), proto::whole_frame(bare).payload.end());
  // bellhop has nothing to add to a letter that is persistent.
  if (clock_.one_in(2)) {
    proto::HeaderEdits edits;
    edits.delivery_mode = 2;
    Buffer persistent;
    REQUIRE(proto::put_content_header(persistent, channel(), message.properties(), edits, 4096));
    message.header.assign(proto::whole_frame(persistent).payload.begin(),
                          proto::whole_frame(persistent).payload.end());
  }
  proto::put_publish(frames, channel(), {message.exchange, message.routing_key, message.is_mandatory, false});
  proto::put_frame(frames, proto::frame_header, channel(), message.header);
  proto::put_body_frames(frames, channel(), as_bytes(message.body),
                         clock_.one_in(8) && message.body.size() < 50 ? 10 : 4096);
  // Only a close can tell a publisher without confirms that its run has not started.
  const bool is_lost_start = address == Address::start_without_queue && plan_.mode != Mode::confirms;
  if (address == Address::refused || is_lost_start)
    life.fatal_letter = std::min(life.fatal_letter, letters_.size());
  if (is_lost_start) life.deserved_codes.insert(312);
  const bool has_nacked_body = !nacked_body_.empty() && message.body == nacked_body_;
  letters_.push_back({std::move(message), address, &life, has_nacked_body});
  return frames;
}

Buffer Publisher::any_letter(Life& life) {
  const uint64_t kind = clock_.below(plan_.starts_runs ? 14 : 10);
  const std::string exchange = clock_.one_in(2) ? "" : "post";
  if (kind == 10 && (plan_.mode == Mode::confirms || clock_.one_in(3)))
    return next_letter(life, Address::start_without_queue, "starts", "t");
  if (kind >= 10) return next_letter(life, Address::start, "starts", "s");
  if (kind < 3) return next_letter(life, Address::no_queue, exchange, "nowhere");
  if ((kind == 3 || (kind < 8 && plan_.floods_full_queue)) && plan_.mode == Mode::confirms)
    return next_letter(life, Address::full_queue, exchange, std::string(Broker::crowded_queue));
  return next_letter(life, Address::queue, exchange, "letters");
}

void Publisher::leave(Life& life, Ending ending) {
  clock_.note(life.client->name + " ends after l" + std::to_string(letters_.size() - 1));
  life.has_left = true;
  switch (ending) {
    case Ending::closes_channel:
      return life.client->send(close(channel(), 200, "bye"));
    case Ending::closes_connection:
      return life.client->close();
    case Ending::drops_socket:
      life.client->leave(false);
      return end(life);
    case Ending::lacks_permission:
      life.deserved_codes.insert(403);
      return life.client->send(
          next_letter(life, Address::refused, std::string(Broker::forbidden_exchange), "letters"));
    case Ending::names_unknown_route:
      life.deserved_codes.insert(404);
      return life.client->send(next_letter(life, Address::refused, "bellhop.route", "unknown"));
    case Ending::breaks_protocol:
      return break_protocol(life);
  }
}

// Each error stands beside the code of the close that it deserves.
void Publisher::break_protocol(Life& life) {
  const std::vector<Buffer> whole = test::split(publish(channel(), "", "letters", "abcd", false, "broken"));
  Buffer without_end = method_frame(channel(), proto::method::tx_select);
  without_end.back() = 0;
  const std::vector<std::pair<uint16_t, Buffer>> errors{
      {505, whole[2]},
      {505, joined({whole[0], whole[2]})},
      {505, joined({whole[0], whole[1], whole[0]})},
      {501, joined({whole[0], whole[1], body_frame(channel(), "too long")})},
      {501, without_end},
      {504, method_frame(150, proto::method::tx_select)},
      {505, body_frame(150, "x")},
      {505, body_frame(0, "x")},
      {504, method_frame(0, proto::method::tx_select)},
      {530, named(201, proto::method::channel_open, "")}};
  const auto& [code, frames] = errors[clock_.below(errors.size())];
  life.has_broken_protocol = true;
  life.client->provoked_code = code;
  life.client->send(frames);
}

void Publisher::end(Life& life) {
  if (std::exchange(life.is_over, true) || bursts_left_ == 0) return;
  clock_.after(life.client->is_open() ? 50 : 500, [this] { connect(); });
}

// --- what it hears ---

Publisher::Letter* Publisher::letter_of(const std::string& id) {
  return id.starts_with('l') && id != "lost" ? &letters_.at(std::stoul(id.substr(1))) : nullptr;
}

void Publisher::on_frame(Life& life, const proto::Frame& frame) {
  namespace method = proto::method;
  const uint32_t number = method_of(frame);
  clock_.expect(life.returned.has_value() == (number == 0),
                "the publisher gets '" + shown(frame.raw).substr(0, 40) + "' out of turn");
  if (number == 0) {
    if (life.returned && life.returned->add(frame)) on_return(*std::exchange(life.returned, std::nullopt));
  } else if (number == method::basic_return) {
    const proto::Return returned = proto::decode_return(frame.payload).value();
    life.returned.emplace(Message{std::string(returned.exchange), std::string(returned.routing_key)});
  } else if (number == method::basic_ack || number == method::basic_nack) {
    on_confirm(life, proto::decode_settle(frame.payload).value(),
               number == method::basic_ack ? Outcome::acked : Outcome::nacked);
  } else if (number == method::tx_commit_ok || number == method::tx_rollback_ok) {
    on_tx_end(life, number == method::tx_commit_ok);
  } else if (number == method::channel_close) {
    on_channel_close(life, proto::decode_close(frame.payload).value());
  } else if (number == method::channel_close_ok) {
    life.client->close();
  } else if (number == method::connection_close) {
    life.client->send(connection_close_ok());
    end(life);
  }
}

void Publisher::on_confirm(Life& life, const proto::Settle& confirm, Outcome outcome) {
  const size_t last = life.first_letter + confirm.delivery_tag - 1;
  if (plan_.mode != Mode::confirms || confirm.delivery_tag == 0 || last >= letters_.size() ||
      letters_[last].life != &life)
    return clock_.expect(false, "the publisher gets a confirm without a publish");
  clock_.expect(letters_[last].outcome == Outcome::none, letters_[last].message.id() + " has two outcomes");
  for (size_t index = confirm.multiple ? life.first_letter : last; index <= last; ++index) {
    Letter& letter = letters_[index];
    if (letter.outcome != Outcome::none) continue;
    letter.outcome = outcome;
    if (letter.address == Address::full_queue && letter.message.body.size() >= 30)
      nacked_body_ = letter.message.body;
  }
}

void Publisher::on_tx_end(Life& life, bool is_committed) {
  clock_.expect(std::exchange(life.awaits_tx_end, false),
                "the publisher hears of a transaction that it has not ended");
  for (Letter& letter : letters_) {
    if (letter.life != &life || letter.outcome != Outcome::committing) continue;
    clock_.expect(is_committed, "a commit is answered by a rollback-ok");
    letter.outcome = Outcome::committed;
    letter.has_outlasted_drain = sidecar_.is_out_of_time();
  }
  act_later(life);
}

void Publisher::on_return(const Message& returned) {
  Letter* const letter = letter_of(returned.id());
  if (letter == nullptr)
    return clock_.expect(false, "the publisher gets the return of '" + returned.id() + "'");
  const Message& sent = letter->message;
  const std::string id = sent.id();
  clock_.expect(sent.is_mandatory && letter->is_unroutable() && ++letter->returns == 1 &&
                    letter->outcome != Outcome::rolled_back,
                id + " is returned without a reason");
  clock_.expect(letter->outcome != Outcome::acked && letter->outcome != Outcome::committed,
                id + " is returned after its confirm");
  clock_.expect(returned.exchange == sent.exchange && returned.routing_key == sent.routing_key &&
                    returned.header == sent.header && returned.body == sent.body,
                id + " is not returned as it was sent");
}

void Publisher::on_channel_close(Life& life, const proto::Close& close) {
  const std::string text = life.client->name + " loses its channel: " + std::string(close.reply_text);
  clock_.note(text);
  const bool has_unstored = std::ranges::any_of(
      letters_, [&](const Letter& each) { return each.life == &life && is_unstored(each); });
  clock_.expect(life.deserved_codes.contains(close.reply_code) ||
                    (close.reply_code == 541 && plan_.mode != Mode::confirms && has_unstored),
                text);
  life.is_closed = true;
  life.client->send(method_frame(channel(), proto::method::channel_close_ok));
  life.client->close();
  end(life);
}

void Publisher::on_refused(const Message& message) {
  const Letter* const letter = letter_of(message.id());
  if (plan_.loses_returned_payloads && letter != nullptr && letter->is_unroutable() &&
      !letter->has_nacked_body)
    store_.lose(letter->message.body);
}

void Publisher::on_event(const MessageEvent& event) {
  if (!std::holds_alternative<event::Started>(event.what)) return;
  if (Letter* const letter = letter_of(event.run->message_id)) letter->reported_starts++;
}

std::string Publisher::what_waits() const {
  const Life& life = lives_.back();
  if (life.is_over) return {};
  if (life.has_left) return "the publisher waits for a close";
  if (life.awaits_tx_end) return "the publisher waits for the end of a transaction";
  const bool awaits_confirm =
      plan_.mode == Mode::confirms && std::ranges::any_of(letters_, [&life](const Letter& each) {
        return each.life == &life && each.outcome == Outcome::none;
      });
  return awaits_confirm ? "the publisher waits for a confirm" : "";
}

// --- the checks ---

void Publisher::take_letters() {
  std::vector<std::pair<std::string, Message>>& kept = sidecar_.broker.kept;
  for (const auto& [queue, message] : kept) {
    if (queue != "letters") continue;
    const std::string id = message.id();
    Letter* const letter = letter_of(id);
    if (letter == nullptr) return clock_.expect(false, "the broker has the publish '" + id + "'");
    const Bytes fields = message.properties().header_fields();
    clock_.expect(
        letter->has_queue() && message.body == letter->message.body &&
            header_text(fields, "own") == header_text(letter->message.properties().header_fields(), "own") &&
            carries_slip(fields) == (letter->address == Address::start),
        id + " does not arrive as it was sent");
    if (letter->arrivals++ != 0) continue;
    const auto index = static_cast<size_t>(letter - letters_.data());
    clock_.expect(std::exchange(letter->life->last_arrived, index).value_or(0) <= index,
                  id + " is overtaken");
  }
  std::erase_if(kept, [](const auto& each) { return each.first == "letters"; });
}

// The store has refused its payload, or a drain has not waited for the store.
bool Publisher::is_unstored(const Letter& letter) const {
  const Store::History& history = store_.history_of(letter.message.body);
  const bool was_stored = history.stored_ms != UINT64_MAX && !letter.has_nacked_body;
  return letter.message.body.size() >= stored_bytes_min && !was_stored &&
         (history.has_failed_upload || letter.life->client->was_drained());
}

bool Publisher::is_unreadable(const Letter& letter) const {
  const Store::History& history = store_.history_of(letter.message.body);
  return history.has_failed_read || history.is_lost;
}

bool Publisher::may_be_nacked(const Letter& letter) const {
  return letter.address == Address::full_queue || letter.address == Address::start_without_queue ||
         is_unstored(letter) || (letter.is_unroutable() && is_unreadable(letter));
}

// For a letter without an outcome. The neighbour's checks look closer at what an incident may take.
bool Publisher::may_be_lost(size_t index) {
  const Letter& letter = letters_[index];
  const Life& life = *letter.life;
  const Broker::Peer& peer = *life.client->peer();
  if (sidecar_.broker.lost_in_transit.contains(letter.message.id())) return true;
  const bool is_at_tail = !life.last_arrived || *life.last_arrived < index;
  // After a protocol error, or without its socket, the client does not hear of its channel's close.
  const bool is_deaf = life.has_broken_protocol || (life.has_left && plan_.ending == Ending::drops_socket);
  if ((life.is_closed || is_deaf) && index >= life.fatal_letter && is_at_tail) return true;
  bool follows_unstored = false, follows_upload = false, may_owe_return = false;
  for (size_t each = life.first_letter; each <= index; ++each) {
    follows_unstored |= is_unstored(letters_[each]);
    follows_upload |= letters_[each].message.body.size() >= stored_bytes_min;
    may_owe_return |= letters_[each].is_unroutable() && letters_[each].message.is_mandatory &&
                      letters_[each].message.body.size() >= stored_bytes_min;
  }
  const bool is_late_in_vain =
      life.client->has_lost_broker() && (peer.wire->is_full() || sidecar_.broker.lost_late_connections >= 3);
  const bool was_cut_off = life.client->was_hit() || (peer.was_blocked && life.has_left);
  return excuses_loss(clock_, is_unstored(letter) || (follows_unstored && is_at_tail),
                      manual::dropped_publishes) ||
         excuses_loss(clock_, is_late_in_vain || (was_cut_off && is_at_tail), manual::unconfirmed_losses) ||
         excuses_loss(clock_,
                      life.has_broken_protocol && follows_upload && is_at_tail &&
                          (plan_.mode != Mode::plain || may_owe_return),
                      manual::unconfirmed_losses);
}

// Its return, or a return in front of it, has a payload in the store, and has never come.
bool Publisher::is_behind_stored_return(size_t index) const {
  const auto first = letters_.begin() + static_cast<ptrdiff_t>(letters_[index].life->first_letter);
  return std::any_of(first, letters_.begin() + static_cast<ptrdiff_t>(index) + 1, [this](const Letter& each) {
    return each.is_unroutable() && each.message.is_mandatory && each.returns == 0 &&
           store_.history_of(each.message.body).stored_ms != UINT64_MAX;
  });
}

// A session outlives its broker connection while its close waits for the payload of a return.
bool Publisher::has_kill_taken_return(size_t index) const {
  const Letter& letter = letters_[index];
  const uint64_t closed_ms = letter.life->client->wire->closed_ms();
  return letter.outcome == Outcome::none && sidecar_.killed_ms(closed_ms, closed_ms) != UINT64_MAX &&
         is_behind_stored_return(index);
}

void Publisher::judge(size_t index) {
  const Letter& letter = letters_[index];
  const Life& life = *letter.life;
  const std::string id = letter.message.id();
  const bool is_sure = letter.outcome == Outcome::acked || letter.outcome == Outcome::committed;
  const bool is_void = letter.outcome == Outcome::nacked || letter.outcome == Outcome::rolled_back ||
                       (plan_.mode == Mode::transactions && letter.outcome == Outcome::none);
  clock_.expect(letter.arrivals <= 1 ||
                    clock_.excuses(letter.arrivals <= 1 + repeatable_.count(id), manual::late_publishes),
                id + " is repeated");
  clock_.expect(!is_void || letter.arrivals + letter.reported_starts == 0,
                id + " arrives, although it was nacked or not committed");
  clock_.expect(letter.outcome != Outcome::nacked || may_be_nacked(letter),
                id + " is nacked without a reason");
  if (is_void) return;
  // A close waits only 5 s for the payloads of returns.
  const bool has_failed_read = is_unreadable(letter) || (life.has_left && store_.latency_ms_max > 1000 &&
                                                         letter.message.body.size() >= stored_bytes_min);
  const bool is_undisturbed = !life.client->was_hit() && !life.is_closed && !life.has_broken_protocol &&
                              !life.client->peer()->was_blocked &&
                              !(life.has_left && plan_.ending == Ending::drops_socket);
  if (letter.has_queue()) {
    clock_.expect(!is_sure || letter.arrivals != 0, id + " is confirmed and lost");
    clock_.expect(letter.arrivals != 0 || letter.outcome == Outcome::committing || may_be_lost(index),
                  id + " is lost, and no incident has hit it");
    clock_.expect(
        !plan_.is_tracked || !is_sure || letter.reported_starts == (letter.address == Address::start ? 1 : 0),
        id + " is reported as " + std::to_string(letter.reported_starts) + " starts");
  } else if (letter.is_unroutable() && letter.message.is_mandatory) {
    clock_.expect(letter.returns != 0 || (!is_sure && (!is_undisturbed || is_unstored(letter))) ||
                      excuses_loss(clock_, has_failed_read && letter.outcome != Outcome::acked,
                                   manual::unconfirmed_losses) ||
                      excuses_loss(clock_, has_kill_taken_return(index), manual::unconfirmed_losses) ||
                      excuses_loss(clock_, letter.has_outlasted_drain && is_behind_stored_return(index),
                                   manual::drain_steps),
                  id + " finds no queue, and is not returned");
  } else if (letter.address != Address::no_queue) {
    clock_.expect(!is_sure, id + " is confirmed, but no queue has taken it");
    clock_.expect(letter.address != Address::start_without_queue || !is_undisturbed || life.has_left,
                  id + " starts no run, and its publisher is not told");
  }
}

void Publisher::judge() {
  sidecar_.broker.note_unread();
  take_letters();
  for (size_t index = 0; index < letters_.size(); ++index) judge(index);
}

}  // namespace bellhop::test::model
