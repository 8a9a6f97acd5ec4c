// A service's connection in a story with a spool, as a client library keeps it. Each channel does its steps
// in order, and waits for the reply to a request. It tells the ledger of each outcome, and checks each close.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"
#include "test/unit/daemon/proxy/stories/standby/memory_spool.h"

namespace bellhop::test::model::spooling {

struct Stage {
  Clock& clock;
  Sidecar& sidecar;
  Topology& topology;
  MemorySpool& spool;
  Ledger& ledger;
};

class LibraryConnection {
 public:
  using Step = std::function<void()>;
  using OnReply = std::function<void(const proto::Frame&)>;
  struct Channel {
    uint16_t id = 0;
    ChannelRecord* record = nullptr;
    Mode mode = Mode::plain;
    std::deque<Step> steps{};
    uint32_t awaited = 0;  // the reply
    OnReply on_reply{};
    std::map<uint64_t, PublishRecord*> unconfirmed{};  // by tag
    std::vector<PublishRecord*> uncommitted{};
    std::string consumer_tag{};
    Message arriving{};  // its tag is 0 if it is returned
    bool expects_404 = false;
  };
  struct Calls {
    std::function<void(Channel&)> set_up;  // adds the steps that follow a channel.open
    std::function<void(Channel&, const Message&)> on_delivery;
    std::function<void()> on_idle, on_end;
  };

  LibraryConnection(const Stage& stage, const std::string& name, const std::string& vhost,
                    size_t channel_count, bool heeds_blocked, Calls calls)
      : record(stage.ledger.add_connection(name, vhost)),
        channels(channel_count),
        stage_(stage),
        clock_(stage.clock),
        calls_(std::move(calls)),
        client_(clock_, stage.sidecar, name, "user",
                {[this] { run(); }, [this](const proto::Frame& frame) { on_frame(frame); }, [this] { run(); },
                 [this] { end(); }},
                Message::frame_bytes_max, heeds_blocked ? blocked_capability() : Buffer(), vhost) {
    client_.provoked_code = proto::reply::connection_forced;  // on_close() judges it
    client_.outlives_broker = true;
    if (!heeds_blocked) return;
    client_.on_blocked = [this](const proto::Frame& frame) {
      record.is_blocked = method_of(frame) == proto::method::connection_blocked;
      is_blocked_by_spool = record.is_blocked && as_text(frame.payload).contains("spool");
    };
  }

  // Begins the channel's next life.
  void open(uint16_t id) {
    Channel& channel = channels.at(id - 1U);
    if (channel.record != nullptr) channel.record->ended_ms = clock_.now_ms;
    channel = {id, &stage_.ledger.add_channel(record)};
    ask(channel, bare(id, proto::method::channel_open, 1));
    calls_.set_up(channel);
  }
  // Adds a step. `behind` follows the request without waiting for the reply.
  void ask(Channel& channel, Buffer frame, OnReply on_reply = {}, Step behind = {}) {
    channel.steps.emplace_back([this, &channel, frame = std::move(frame), on_reply = std::move(on_reply),
                                behind = std::move(behind)] {
      const proto::Frame request = proto::whole_frame(frame);
      const auto topology = proto::decode_topology_method(request.payload);
      channel.awaited = topology ? topology->reply() : method_of(request) + 1;
      const bool is_known = !topology || stage_.topology.was_heard(*topology);
      channel.on_reply = [this, on_reply, topology, is_known,
                          asked_ms = written_ms()](const proto::Frame& reply) {
        if (is_known) stage_.ledger.on_reply(record, asked_ms);
        if (topology) stage_.topology.note_heard(*topology);
        if (on_reply) on_reply(reply);
      };
      send(frame);
      if (behind) behind();
    });
  }
  void send(const Buffer& frames) {
    put(unsent_, frames);
    if (!joins_writes_) flush();
  }
  // `pause_ms` is before its last frame.
  PublishRecord& publish(Channel& channel, PublishRecord made, const Buffer& frames, uint64_t pause_ms) {
    made.begun_ms = written_ms();
    made.whole_ms = written_ms_ = std::max(written_ms_, clock_.now_ms + pause_ms);
    PublishRecord& added = stage_.ledger.add(std::move(made));
    if (channel.mode == Mode::confirms) channel.unconfirmed[added.number] = &added;
    if (channel.mode == Mode::transactions) channel.uncommitted.push_back(&added);
    size_t unconfirmed_count = 0;
    for (const Channel& each : channels) unconfirmed_count += each.unconfirmed.size();
    may_stall_ =
        may_stall_ || added.payload.size() > Message::frame_bytes_max || added.queue == Topology::step_queue;
    added.may_stay_unread = may_stall_ || unconfirmed_count > 16;
    if (pause_ms != 0) flush();
    pause_ms != 0 ? client_.send_haltingly(frames, pause_ms) : send(frames);
    return added;
  }
  // Does the steps that need not wait. The other channels wait for the first one's declarations.
  void run() {
    if (!is_usable() || !client_.is_open() || record.is_blocked) return;
    joins_writes_ = !clock_.one_in(3);
    for (Channel& channel : channels) {
      while (channel.awaited == 0 && !channel.steps.empty() && (channel.id == 1 || has_declared)) {
        const Step step = std::move(channel.steps.front());
        channel.steps.pop_front();
        step();
      }
    }
    joins_writes_ = false;
    flush();
    if (std::ranges::all_of(channels,
                            [](const Channel& each) { return each.awaited == 0 && each.steps.empty(); }))
      calls_.on_idle();
  }
  void close() {
    clock_.note(record.name + " closes");
    is_closing_ = true;
    record.close_asked_ms = clock_.now_ms;
    client_.close();
  }
  // When a frame that it sends now reaches bellhop's socket.
  uint64_t written_ms() const { return std::max(written_ms_, clock_.now_ms); }
  bool is_usable() const { return !is_closing_ && record.ended_ms == never; }
  // Empty: nothing does.
  std::string what_waits() const {
    if (record.ended_ms != never) return {};
    if (is_closing_ || !client_.is_open()) return record.name + " does not open or close";
    if (record.is_blocked) return record.name + " stays blocked";
    for (const Channel& channel : channels) {
      if (channel.awaited != 0) return record.name + " awaits a reply";
      if (!channel.unconfirmed.empty()) return channel.unconfirmed.begin()->second->id + " has no outcome";
    }
    return {};
  }
  static Buffer bare(uint16_t id, uint32_t number, size_t zero_bytes = 0) {
    Buffer frame;
    proto::put_empty_method(frame, number, id, zero_bytes);
    return frame;
  }

  ConnectionRecord& record;
  std::vector<Channel> channels;
  bool has_declared = false;
  std::string order_key;      // not empty: its orders now go to the queue of this name, by this routing key
  bool needs_broker = false;  // it has done something that may cost it its connection in an outage
  bool is_blocked_by_spool = false;

 private:
  static Buffer blocked_capability() {
    Buffer table, field;
    put_shortstr(table, "connection.blocked");
    put(table, Buffer{'t', 1});
    put_shortstr(field, "capabilities");
    field.push_back('F');
    put_longstr(field, as_text(table));
    return field;
  }

  // The standby has to close it, also at the broker.
  static bool is_refused(const Channel& channel) {
    return std::ranges::any_of(channel.record->publishes, [](const PublishRecord* each) {
      return each->mode == Mode::plain && (each->met_full_spool || each->met_failed_flush);
    });
  }
  void flush() {
    if (!unsent_.empty()) client_.send(std::exchange(unsent_, {}));
  }

  void on_frame(const proto::Frame& frame) {
    namespace method = proto::method;
    if (frame.channel == 0) return on_close(proto::decode_close(frame.payload).value().reply_text);
    if (frame.channel > channels.size())
      return clock_.expect(false, record.name + " hears a strange channel");
    Channel& channel = channels[frame.channel - 1U];
    const uint32_t number = method_of(frame);
    if (number == 0) {
      if (channel.arriving.add(frame)) on_content(channel, std::exchange(channel.arriving, {}));
    } else if (!channel.arriving.header.empty()) {
      clock_.expect(false, record.name + " gets a method inside a content");
    } else if (number == method::basic_deliver) {
      const proto::Deliver delivery = proto::decode_deliver(frame.payload).value();
      clock_.expect(delivery.consumer_tag == channel.consumer_tag, record.name + " has no such consumer");
      channel.arriving.tag = delivery.delivery_tag;
    } else if (number == method::basic_ack || number == method::basic_nack) {
      on_confirm(channel, proto::decode_settle(frame.payload).value(), number == method::basic_ack);
    } else if (number == method::channel_close) {
      on_channel_close(channel, proto::decode_close(frame.payload).value());
    } else if (number == channel.awaited) {
      channel.awaited = 0;
      if (const OnReply on_reply = std::exchange(channel.on_reply, {})) on_reply(frame);
    } else if (number != method::basic_return) {
      clock_.expect(false, record.name + " gets '" + shown(frame.raw) + "' out of turn");
    }
  }
  void on_content(Channel& channel, const Message& message) {
    message.tag != 0 ? calls_.on_delivery(channel, message) : stage_.ledger.on_returned(message);
  }
  void on_confirm(Channel& channel, const proto::Settle& confirm, bool is_ack) {
    auto& unconfirmed = channel.unconfirmed;
    const auto last = unconfirmed.find(confirm.delivery_tag);
    if (last == unconfirmed.end())
      return clock_.expect(false, record.name + " gets an outcome for no publish, or a second one");
    const auto first = confirm.multiple ? unconfirmed.begin() : last, end = std::next(last);
    for (auto each = first; each != end; ++each) stage_.ledger.on_confirm(*each->second, is_ack);
    unconfirmed.erase(first, end);
  }
  void on_channel_close(Channel& channel, const proto::Close& close) {
    const std::string text = record.name + " loses a channel: " + std::string(close.reply_text);
    clock_.note(text);

    const bool lacks_broker = close.reply_text.contains("no broker came") &&
                              stage_.ledger.outages.overlap(clock_.now_ms, clock_.now_ms);
    clock_.expect(close.reply_code == proto::reply::not_found ? channel.expects_404
                                                              : is_refused(channel) || lacks_broker,
                  text);
    if (is_closing_) return;  // a library then awaits only its close-ok, and tells its program nothing else
    channel.record->close_code = close.reply_code;
    send(bare(channel.id, proto::method::channel_close_ok));
    if (channel.awaited != proto::method::channel_close_ok) open(channel.id);
  }
  // bellhop reads no more once it has decided to close, but first it awaits the spool's answers.
  void on_close(std::string_view text) {
    record.was_closed_by_bellhop = true;
    clock_.expect(!text.contains("has not answered a request"),
                  record.name + " loses its connection for a slow reply");
    clock_.expect(!text.contains("no room") || was_drained(),
                  record.name + " loses its connection for lack of room");
    const Broker::Peer* const link = stage_.ledger.last_link(record);
    const uint64_t left_ms = link != nullptr ? link->wire->closed_ms() : 0;
    const bool is_for_lost_link = text.contains("was lost") || text.ends_with("'shutdown'");
    record.unread_from_ms = std::min(
        clock_.now_ms - 2, is_for_lost_link ? left_ms : std::max(left_ms, stage_.spool.writing_since_ms()));
    const bool awaits_reply = std::ranges::any_of(
        channels, [](const Channel& each) { return each.awaited != 0 || is_refused(each); });
    const bool is_outage = stage_.ledger.outages.overlap(record.unread_from_ms, clock_.now_ms);
    clock_.expect(!client_.is_open() || is_closing_ || was_drained() ||
                      clock_.excuses(is_outage && (needs_broker || awaits_reply), manual::spool_closes),
                  record.name + " loses its connection, although the standby could serve it");
    send(connection_close_ok());
    client_.leave(false);
    end();
  }
  bool was_drained() const { return stage_.sidecar.was_draining(connected_ms_, clock_.now_ms); }
  void end() {
    record.ended_ms = clock_.now_ms;
    record.was_killed = stage_.sidecar.killed_ms(connected_ms_, clock_.now_ms) != never;
    record.was_drained = was_drained();
    if (is_closing_) stage_.ledger.on_reply(record, std::max(record.close_asked_ms, written_ms_));
    for (Channel& channel : channels) channel.record->ended_ms = clock_.now_ms;
    calls_.on_end();
  }

  const Stage& stage_;
  Clock& clock_;
  const Calls calls_;
  Client client_;
  const uint64_t connected_ms_ = clock_.now_ms;
  uint64_t written_ms_ = 0;  // when the last publish is whole
  Buffer unsent_;
  bool joins_writes_ = false, may_stall_ = false;
  bool is_closing_ = false;
};

}  // namespace bellhop::test::model::spooling
