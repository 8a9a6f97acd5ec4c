// A client beside a story's workers. It publishes events, with confirms or without, and may take news with
// no_ack. Some of both need the store. It connects again when it loses its connection or its channel, and
// never repeats an event.
#pragma once

#include "test/unit/daemon/proxy/stories/neighbour_record.h"

namespace bellhop::test::model {

class Neighbour {
 public:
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
    if (plan.has_backlog) send_backlog();
    if (plan.leaves_at_ms) clock.after(*plan.leaves_at_ms, [this] { leave(); });
    if (plan.pause_ms) clock.after(plan.pause_ms->first, [this] { pause(plan_.pause_ms->second); });
  }

  void on_confirm_lost(const Message& message) {
    const std::string id = message.id();
    record_.repeatable.insert(message.routing_key == "events" ? id
                                                              : label_of(store_.payload_of(message.body)));
  }
  void on_refused(const Message& message) {
    if (message.routing_key == "news.parked")
      record_.unparked.insert(label_of(store_.payload_of(message.body)));
  }
  std::string what_waits() const {
    const bool awaits_confirm =
        record_.confirms && is_usable() && std::ranges::any_of(record_.events, [this](const Event& each) {
          return each.life == &record_.lives.back() && each.outcome == 0;
        });
    return awaits_confirm ? "the neighbour waits for a confirm" : "";
  }
  void judge() { judge_neighbour(clock_, store_, sidecar_, plan_, record_); }

 private:
  static constexpr uint16_t events_id = 1, news_id = 2;
  static constexpr size_t stored_bytes = 40, bulky_bytes = size_t{40} << 10, backlog_bytes = size_t{6} << 10;

  static constexpr const char* user = NeighbourRecord::user;
  using Life = NeighbourRecord::Life;
  using Event = NeighbourRecord::Event;

  bool is_usable() const {
    return record_.lives.back().client->is_open() && record_.lives.back().ended_ms == UINT64_MAX;
  }
  Client& client() { return *record_.lives.back().client; }

  void connect() {
    Life& life = record_.lives.emplace_back();
    life.first_event = record_.events.size();
    life.client.emplace(clock_, sidecar_, "neighbour-" + std::to_string(record_.lives.size()), user,
                        Client::Calls{[this] { open_channels(); },
                                      [this, &life](const proto::Frame& frame) { on_frame(life, frame); },
                                      [] {}, [this, &life] { end(life); }});
    if (plan_.has_no_spare_channel) life.client->channel_limit_excuse = manual::second_connection;
  }
  void open_channels() {
    Buffer frames;
    proto::put_empty_method(frames, proto::method::channel_open, events_id, 1);
    if (record_.confirms) proto::put_empty_method(frames, proto::method::confirm_select, events_id, 1);
    if (listens_) proto::put_empty_method(frames, proto::method::channel_open, news_id, 1);
    if (listens_) put(frames, consume(news_id, "news", "n", true));
    client().send(frames);
    // A publisher that has lost its connection goes on at once.
    if (record_.lives.size() > 1 && plan_.burst_at_ms && record_.lives.size() < 5)
      client().send(next_event(0));
  }
  void end(Life& life) {
    if (life.ended_ms != UINT64_MAX) return;
    constexpr uint64_t catch_up_ms = 100;
    const bool was_behind = life.client->has_paused && clock_.now_ms <= record_.resumed_ms + catch_up_ms;
    life.ended_ms = was_behind ? record_.paused_ms : clock_.now_ms;
    clock_.after(life.client->is_open() ? 50 : 500, [this] { connect(); });
  }
  void pause(uint64_t for_ms) {
    clock_.note("the neighbour stops reading");
    record_.paused_ms = clock_.now_ms;
    client().has_paused = true;
    client().wire->pause_reading();
    clock_.after(for_ms, [this, wire = client().wire] {
      clock_.note("the neighbour reads again");
      record_.resumed_ms = clock_.now_ms;
      wire->resume_reading();
    });
  }

  // Bodies from 30 bytes on need the store, unless they go to the exchange `bulk`.
  Buffer next_event(size_t bytes, std::string_view exchange = "") {
    const std::string id = NeighbourRecord::id_of(record_.events.size());
    const bool is_bulky = bytes == bulky_bytes;
    record_.events.push_back(
        {padded(id, bytes), &record_.lives.back(), clock_.now_ms, bytes != 0 && !is_bulky});
    return publish(events_id, is_bulky ? "bulk" : exchange, "events", record_.events.back().body, false, id);
  }
  void send_news(size_t bytes, uint64_t one_claim_in) {
    const std::string name = "n" + std::to_string(record_.news.size());
    const bool is_claim = clock_.one_in(one_claim_in);
    const std::string news = padded(name, bytes);
    const std::string body = is_claim ? std::string(as_text(claim_of(store_.add(news)))) : news;
    if (const Broker::Peer* const peer = broker_.listener())
      record_.news.push_back({name, peer, clock_.now_ms, broker_.broadcast(body), is_claim});
  }
  // The broker sends as fast as bellhop reads.
  void send_backlog() {
    const Broker::Peer* const peer = broker_.listener();
    const bool has_room = peer != nullptr && peer->wire->waiting_bytes() < backlog_bytes;
    for (int count = 0; has_room && count < 4 && backlog_ != 0; ++count, --backlog_)
      send_news(backlog_bytes, 16);
    if (backlog_ != 0) clock_.set_timer(has_room ? 5 : 50, [this] { send_backlog(); });
  }
  void read_slowly(const std::shared_ptr<Wire>& wire) {
    wire->pause_reading();
    clock_.after(40, [wire] { wire->resume_reading(); });
  }
  void leave() {
    if (!is_usable()) return;
    clock_.note("the neighbour closes its connection");
    record_.lives.back().is_closed_by_client = true;
    client().close();
    end(record_.lives.back());
  }
  void act() {
    send_news(plan_.has_bulky_news ? bulky_bytes : 0, 4);
    if (!is_usable()) return;
    if (plan_.recovers && listens_ && clock_.one_in(5))
      client().send(
          method_frame(news_id, proto::method::basic_recover, [](Buffer& out) { out.push_back(1); }));
    const size_t large_bytes =
        plan_.has_oversized_events && clock_.one_in(2) ? NeighbourRecord::oversized_bytes : stored_bytes;
    client().send(next_event(clock_.one_in(4) ? large_bytes : plan_.has_bulky_events ? bulky_bytes : 0));
  }
  void burst() {
    if (!is_usable()) return;
    clock_.note("the neighbour publishes a burst");
    Buffer frames = next_event(stored_bytes);
    record_.misdirected = record_.events.size() + clock_.below(300);
    for (uint64_t at = 0; at < 150; ++at)
      put(frames, next_event(0, record_.events.size() == record_.misdirected ? "missing" : ""));
    client().send(frames);
  }

  void on_frame(Life& life, const proto::Frame& frame) {
    namespace method = proto::method;
    const uint32_t number = method_of(frame);
    if (frame.type == proto::frame_body) {
      // A claim that can be neither restored nor parked is handed over as it stands.
      record_.arrived.insert(label_of(store_.payload_of(std::string(as_text(frame.payload)))));
      if (plan_.has_backlog) read_slowly(life.client->wire);
    } else if (number == method::basic_ack || number == method::basic_nack) {
      const proto::Settle confirm = proto::decode_settle(frame.payload).value();
      for (uint64_t tag = confirm.multiple ? 1 : confirm.delivery_tag; tag <= confirm.delivery_tag; ++tag) {
        uint32_t& outcome = record_.events.at(life.first_event + tag - 1).outcome;
        clock_.expect(outcome == 0 || tag != confirm.delivery_tag, "an event has two outcomes");
        if (outcome == 0) outcome = number;
      }
    } else if (number == method::channel_close || number == method::connection_close) {
      clock_.note("the neighbour gets '" + shown(frame.raw) + "'");
      life.client->send(method_frame(frame.channel, number + 1));
      // It reads its news to the end.
      if (number == method::channel_close)
        life.channel_close_code = proto::decode_close(frame.payload).value().reply_code;
      life.is_closed_by_client |= number == method::channel_close;
      if (number == method::channel_close) life.client->close();
      end(life);
    }
  }

  Clock& clock_;
  Broker& broker_;
  Store& store_;
  Sidecar& sidecar_;
  const NeighbourPlan plan_;
  NeighbourRecord record_{.confirms = plan_.has_backlog || (!plan_.never_confirms && clock_.one_in(2))};
  const bool listens_ =
      !plan_.has_no_spare_channel && (plan_.has_bulky_news || plan_.has_backlog || clock_.one_in(2));
  size_t backlog_ = plan_.has_backlog ? 100 : 0;  // the news that is still in its queue
};

}  // namespace bellhop::test::model
