// A client beside a story's workers. It publishes events, with confirms or without, and may take news with
// no_ack. Some of both need the store. It connects again when it loses its connection or its channel, and
// never repeats an event.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"

namespace bellhop::test::model {

// What a story's traits ask of the neighbour, and what they do to it.
struct NeighbourPlan {
  bool has_bulky_events = false, has_bulky_news = false, has_oversized_events = false;
  bool never_confirms = false, has_no_spare_channel = false, has_no_spare_connection = false;
  std::optional<uint64_t> burst_at_ms;                    // many small events behind one that needs the store
  std::optional<std::pair<uint64_t, uint64_t>> pause_ms;  // from when, and how long, it does not read

  bool is_killed = false, is_drained = false, loses_broker = false;
  bool has_prompt_late_publishes = false;  // nothing keeps them beyond the hold of new connections
  bool lacks_second_connection = false;
};

class Neighbour {
 public:
  static constexpr const char* user = "neighbour";
  static constexpr size_t oversized_bytes = size_t{50} << 10;

  Neighbour(Clock& clock, Store& store, Sidecar& sidecar, const NeighbourPlan& plan)
      : clock_(clock), broker_(sidecar.broker), store_(store), sidecar_(sidecar), plan_(plan) {
    if (plan.has_no_spare_channel) broker_.limits[user].channels = 1;
    if (plan.has_no_spare_connection) broker_.limits[user].connections = 1;
    connect();
    const uint64_t pause_ms = std::array{1U, 40U, 400U}.at(clock.below(3));
    const bool is_busy = plan.has_bulky_events || plan.has_bulky_news || plan.burst_at_ms;
    for (uint64_t count = is_busy ? 50 : clock.below(50); count > 0; --count)
      clock.after(20 + count * pause_ms, [this] { act(); });
    if (plan.burst_at_ms) clock.after(*plan.burst_at_ms, [this] { burst(); });
    if (plan.pause_ms) clock.after(plan.pause_ms->first, [this] { pause(plan_.pause_ms->second); });
  }

  void on_confirm_lost(const Message& message) {
    const std::string id = message.id();
    repeatable_.insert(message.routing_key == "events" ? id : name_of(store_.payload_of(message.body)));
  }
  void on_refused(const Message& message) {
    if (message.routing_key == "news.parked") unparked_.insert(name_of(store_.payload_of(message.body)));
  }
  std::string what_waits() const {
    const bool awaits_confirm =
        confirms_ && is_usable() && std::ranges::any_of(events_, [this](const Event& each) {
          return each.life == &lives_.back() && each.outcome == 0;
        });
    return awaits_confirm ? "the neighbour waits for a confirm" : "";
  }
  // Takes its messages out of the broker's queues.
  void judge() {
    std::vector<size_t> order;
    std::erase_if(broker_.kept, [this, &order](const auto& each) {
      const auto& [queue, message] = each;
      if (queue == "news.parked") arrived_.insert(name_of(message.body));
      if (queue != "events") return queue == "news.parked";
      const size_t index = std::stoul(message.id().substr(1));
      clock_.expect(message.body == events_.at(index).body, message.id() + " has another body");
      if (!arrived_.contains(message.id())) order.push_back(index);
      arrived_.insert(message.id());
      return true;
    });
    judge_order(order);
    judge_events();
    uint64_t discarded = 0;
    for (const auto& [name, sent_ms] : news_) {
      const size_t count = arrived_.count(name);
      if (count == 0 && !plan_.is_killed && !plan_.loses_broker && has_followed_blocked_close(sent_ms, true))
        discarded++;
      clock_.expect(
          count != 0 ||
              clock_.excuses(plan_.is_killed || plan_.loses_broker || has_crossed_own_close(sent_ms),
                             manual::no_ack_losses) ||
              clock_.excuses(unparked_.contains(name), manual::lost_park) ||
              clock_.excuses(has_followed_blocked_close(sent_ms, false), known::blocked_no_ack),
          name + " is neither handed over nor parked");
      clock_.expect(
          count <= 1 || clock_.excuses(count <= 1 + repeatable_.count(name), manual::second_connection),
          name + " is repeated");
    }
    clock_.expect(discarded <= sidecar_.lost_no_ack(), "bellhop has discarded news without counting it");
  }

 private:
  static constexpr uint16_t events_id = 1, news_id = 2;
  static constexpr size_t stored_bytes = 40, bulky_bytes = size_t{40} << 10;

  struct Life {  // of one connection
    std::optional<Client> client;
    size_t first_event = 0;
    bool is_closed_by_client = false, met_missing_exchange = false;
    uint64_t ended_ms = UINT64_MAX;  // when it could first have heard of the end
  };
  struct Event {
    std::string body;
    const Life* life;
    uint64_t sent_ms;
    bool needs_store;
    uint32_t outcome = 0;
  };

  static std::string id_of(size_t index) { return "e" + std::to_string(index); }
  static std::string name_of(const std::string& body) { return body.substr(0, body.find('.')); }
  static std::string padded(std::string name, size_t bytes) {
    name.resize(std::max(name.size(), bytes), '.');
    return name;
  }
  bool is_usable() const { return lives_.back().client->is_open() && lives_.back().ended_ms == UINT64_MAX; }
  Client& client() { return *lives_.back().client; }

  void connect() {
    Life& life = lives_.emplace_back();
    life.first_event = events_.size();
    life.client.emplace(clock_, sidecar_, "neighbour-" + std::to_string(lives_.size()), user,
                        Client::Calls{[this] { open_channels(); },
                                      [this, &life](const proto::Frame& frame) { on_frame(life, frame); },
                                      [] {}, [this, &life] { end(life); }});
    if (plan_.has_no_spare_channel) life.client->channel_limit_excuse = manual::second_connection;
  }
  void open_channels() {
    Buffer frames;
    proto::put_empty_method(frames, proto::method::channel_open, events_id, 1);
    if (confirms_) proto::put_empty_method(frames, proto::method::confirm_select, events_id, 1);
    if (listens_) proto::put_empty_method(frames, proto::method::channel_open, news_id, 1);
    if (listens_) put(frames, consume(news_id, "news", "n", true));
    client().send(frames);
    // A publisher that has lost its connection goes on at once.
    if (lives_.size() > 1 && plan_.burst_at_ms && lives_.size() < 5) client().send(next_event(0));
  }
  void end(Life& life) {
    if (life.ended_ms != UINT64_MAX) return;
    constexpr uint64_t catch_up_ms = 100;
    const bool was_behind = life.client->has_paused && clock_.now_ms <= resumed_ms_ + catch_up_ms;
    life.ended_ms = was_behind ? paused_ms_ : clock_.now_ms;
    clock_.after(life.client->is_open() ? 50 : 500, [this] { connect(); });
  }
  void pause(uint64_t for_ms) {
    clock_.note("the neighbour stops reading");
    paused_ms_ = clock_.now_ms;
    client().has_paused = true;
    client().wire->pause_reading();
    clock_.after(for_ms, [this, wire = client().wire] {
      clock_.note("the neighbour reads again");
      resumed_ms_ = clock_.now_ms;
      wire->resume_reading();
    });
  }

  // Bodies from 30 bytes on need the store, unless they go to the exchange `bulk`.
  Buffer next_event(size_t bytes, std::string_view exchange = "") {
    const std::string id = id_of(events_.size());
    const bool is_bulky = bytes == bulky_bytes;
    events_.push_back({padded(id, bytes), &lives_.back(), clock_.now_ms, bytes != 0 && !is_bulky});
    return publish(events_id, is_bulky ? "bulk" : exchange, "events", events_.back().body, false, id);
  }
  void act() {
    const std::string name = "n" + std::to_string(news_.size());
    const std::string news = padded(name, plan_.has_bulky_news ? bulky_bytes : 0);
    if (broker_.broadcast(clock_.one_in(4) ? std::string(as_text(claim_of(store_.add(news)))) : news))
      news_.emplace_back(name, clock_.now_ms);
    if (!is_usable()) return;
    const size_t large_bytes =
        plan_.has_oversized_events && clock_.one_in(2) ? oversized_bytes : stored_bytes;
    client().send(next_event(clock_.one_in(4) ? large_bytes : plan_.has_bulky_events ? bulky_bytes : 0));
  }
  void burst() {
    if (!is_usable()) return;
    clock_.note("the neighbour publishes a burst");
    Buffer frames = next_event(stored_bytes);
    misdirected_ = events_.size() + clock_.below(300);
    for (uint64_t at = 0; at < 150; ++at)
      put(frames, next_event(0, events_.size() == misdirected_ ? "missing" : ""));
    client().send(frames);
  }

  void on_frame(Life& life, const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = method_of(frame);
    if (frame.type == proto::frame_body) {
      // A claim that can be neither restored nor parked is handed over as it stands.
      arrived_.insert(name_of(store_.payload_of(std::string(as_text(frame.payload)))));
    } else if (number == method::basic_ack || number == method::basic_nack) {
      const proto::Settle confirm = proto::decode_settle(frame.payload).value();
      for (uint64_t tag = confirm.multiple ? 1 : confirm.delivery_tag; tag <= confirm.delivery_tag; ++tag) {
        uint32_t& outcome = events_.at(life.first_event + tag - 1).outcome;
        clock_.expect(outcome == 0 || tag != confirm.delivery_tag, "an event has two outcomes");
        if (outcome == 0) outcome = number;
      }
    } else if (number == method::channel_close || number == method::connection_close) {
      clock_.note("the neighbour gets '" + shown(frame.raw) + "'");
      life.client->send(method_frame(frame.channel, number + 1));
      // It reads its news to the end.
      life.met_missing_exchange |= proto::decode_close(frame.payload).value().reply_code == 404;
      life.is_closed_by_client |= number == method::channel_close;
      if (number == method::channel_close) life.client->close();
      end(life);
    }
  }

  // Whether news of that time was in transit when the neighbour closed its connection.
  bool has_crossed_own_close(uint64_t sent_ms) const {
    return std::ranges::any_of(lives_, [&](const Life& life) {
      return life.is_closed_by_client && sent_ms + broker_.latency_ms_max >= life.ended_ms &&
             sent_ms <= broker_.peer_of(life.client->name)->ended_ms;
    });
  }
  // Whether the broker sent news at that time because an alarm kept it from reading a drain's close.
  // `must_have_arrived`: and surely before bellhop closed its socket.
  bool has_followed_blocked_close(uint64_t sent_ms, bool must_have_arrived) const {
    return plan_.is_drained && std::ranges::any_of(lives_, [&](const Life& life) {
             const Broker::Peer* const peer = broker_.peer_of(life.client->name);
             return peer != nullptr && peer->was_blocked &&
                    sent_ms + broker_.latency_ms_max >= life.ended_ms && sent_ms <= peer->ended_ms &&
                    (!must_have_arrived || sent_ms + broker_.latency_ms_max < peer->wire->closed_ms());
           });
  }
  void judge_order(const std::vector<size_t>& order) {
    std::map<const Life*, size_t> latest;
    size_t latest_of_all = 0;
    for (const size_t index : order) {
      const Event& event = events_[index];
      clock_.expect(std::exchange(latest[event.life], index) <= index,
                    id_of(index) + " is overtaken on its own connection");
      clock_.expect(
          latest_of_all <= index || clock_.excuses(!plan_.has_prompt_late_publishes, manual::broker_goes),
          id_of(index) + " is overtaken by the neighbour's next connection");
      latest_of_all = std::max(latest_of_all, index);
    }
  }
  // The ids of the events that it wrote to a closed socket.
  std::set<std::string> unwritten() const {
    std::set<std::string> ids;
    for (const Life& life : lives_) {
      Bytes bytes = life.client->wire->failed_writes;
      if (as_text(bytes).starts_with("AMQP")) continue;
      for (const Buffer& raw : split(bytes)) {
        if (const proto::Frame frame = proto::whole_frame(raw); frame.type == proto::frame_header)
          ids.emplace(proto::decode_content_header(frame.payload).value().text(proto::message_id));
      }
    }
    return ids;
  }
  void judge_events() {
    const std::set<std::string> failed_writes = unwritten();
    broker_.note_unread();
    std::vector<std::string> dropped;
    const uint64_t upload_and_close_ms = store_.latency_ms_max + 2 * broker_.latency_ms_max + 1;
    const Event* refused = nullptr;  // the first of its connection that the store has not taken
    for (size_t index = 0; index < events_.size(); ++index) {
      const Event& event = events_[index];
      const std::string id = id_of(index);
      const size_t count = arrived_.count(id);
      clock_.expect(count <= 1 || clock_.excuses(count <= 1 + repeatable_.count(id), manual::late_publishes),
                    id + " is repeated");
      if (count != 0 || event.outcome == proto::method::basic_nack) continue;
      clock_.expect(event.outcome == 0, id + " is confirmed and lost");
      // A direct connection loses these too, and a killed process counts nothing.
      if (failed_writes.contains(id) || broker_.lost_in_transit.contains(id) || plan_.is_killed) continue;
      const Broker::Peer& peer = *broker_.peer_of(event.life->client->name);
      dropped.push_back(id);
      if (clock_.excuses(peer.wire->is_full() && event.sent_ms <= peer.wire->closed_ms(),
                         manual::unconfirmed_losses))
        continue;
      if (event.needs_store && (refused == nullptr || refused->life != event.life)) refused = &event;
      // An alarm, an upload or a silent broker holds up the channel's close, and the client publishes on
      // meanwhile.
      const bool follows_refusal =
          refused != nullptr && refused->life == event.life && event.sent_ms > refused->sent_ms;
      if (clock_.excuses(follows_refusal && (peer.was_blocked || event.sent_ms >= peer.ended_ms ||
                                             event.sent_ms + upload_and_close_ms >= event.life->ended_ms),
                         manual::dropped_publishes))
        continue;
      clock_.expect(
          confirms_ || (event.life->met_missing_exchange && index > misdirected_) || may_drop(event, peer),
          id + " needs no store, and is lost");
    }
    if (dropped.size() <= sidecar_.dropped_publishes() || is_refused_untried()) return;
    clock_.expect(false, std::to_string(dropped.size()) + " events from " + dropped.front() +
                             " on are lost, and " + std::to_string(sidecar_.dropped_publishes()) +
                             " are counted");
  }
  // The broker closes the channel for an oversized body, and discards what follows.
  bool is_refused_untried() {
    const bool has_no_trial = plan_.lacks_second_connection || broker_.cuts_of_bellhops >= 3;
    return clock_.excuses(broker_.size_refusals != 0 && has_no_trial, manual::size_trial);
  }
  // For a publish without confirms.
  bool may_drop(const Event& event, const Broker::Peer& peer) {
    // A channel's close goes to the broker and back before the client hears of it.
    const bool crossed_close = event.sent_ms + 2 * broker_.latency_ms_max + 1 >= event.life->ended_ms;
    return clock_.excuses(event.needs_store || crossed_close, manual::unconfirmed_publishes) ||
           clock_.excuses(broker_.refused_users.contains(user) || (plan_.is_drained && plan_.loses_broker),
                          manual::broker_goes) ||
           clock_.excuses(plan_.has_no_spare_connection && plan_.loses_broker, manual::late_publishes) ||
           clock_.excuses(broker_.lost_late_connections >= 3 && event.sent_ms <= event.life->ended_ms,
                          manual::late_publishes) ||
           is_refused_untried() ||
           clock_.excuses(listens_ && event.sent_ms >= peer.ended_ms, known::delayed_close);
  }

  Clock& clock_;
  Broker& broker_;
  Store& store_;
  Sidecar& sidecar_;
  const NeighbourPlan plan_;
  const bool confirms_ = !plan_.never_confirms && clock_.one_in(2);
  const bool listens_ = !plan_.has_no_spare_channel && (plan_.has_bulky_news || clock_.one_in(2));
  std::list<Life> lives_;
  std::vector<Event> events_;
  std::vector<std::pair<std::string, uint64_t>> news_;  // that the broker has sent and forgotten, and when
  std::multiset<std::string> arrived_, repeatable_, unparked_;
  uint64_t paused_ms_ = UINT64_MAX, resumed_ms_ = 0;
  size_t misdirected_ = SIZE_MAX;  // the event that goes to a missing exchange
};

}  // namespace bellhop::test::model
