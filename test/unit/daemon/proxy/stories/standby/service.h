// A service in a story with a spool. On each connection it declares its own queues, and then it publishes in
// bursts, or works on the queue `mail`. It connects again whenever it loses its connection.
#pragma once

#include "proto/questions.h"
#include "test/unit/daemon/proxy/stories/standby/connection.h"

namespace bellhop::test::model::spooling {

// The exchange `orders` has a spooling route, as have `bulk` and `starts`. `events` and `logs` have none. A
// request is an order with direct reply-to, and a log is a large event that goes to no store.
enum class Way : uint8_t { order, event, request, start, bulk, log, unroutable, nacked, no_exchange };

inline constexpr size_t log_bytes = 60'000;

struct Habits {
  std::string name;
  std::vector<Mode> channels{Mode::confirms};
  std::vector<Way> ways{Way::order};  // each publish takes one of them
  size_t burst_max = 4;
  bool consumes = false;          // on channel 1, where it publishes a result for each input if it has `ways`
  bool selects_late = false;      // it publishes an order before its tx.select
  bool is_brief = false;          // it connects for each burst
  bool declares_later = false;    // a second queue for its orders, before some burst
  bool has_chores = false;        // other methods follow its bursts
  bool renews_channels = false;   // after each burst, and it may declare again
  bool declares_again = false;    // before each burst
  bool binds_and_leaves = false;  // at its only burst
  bool publishes_behind_declaration = false;  // of a further queue, without waiting for the reply
  bool spools_after_waiting = false;  // each connection publishes only events until one has met an outage
  bool consumes_own_orders = false;   // from an auto-delete queue
  bool halts = false;                 // inside some of its publishes
  bool heeds_blocked = false, declares_without_wait = false, has_inner_exchange = false;
  bool has_exclusive_queue = false, has_auto_delete_queue = false, has_long_declaration = false;
  std::string queues_of{};  // not empty: it declares nothing, and publishes to the queues of that service
  bool only_declares = false;
  std::string vhost = "/";
};

class Service {
 public:
  Service(const Stage& stage, Habits habits)
      : stage_(stage), clock_(stage.clock), habits_(std::move(habits)) {}

  void connect() {
    if (connection() != nullptr) return;
    LibraryConnection& made = connections_.emplace_back(
        stage_, "publisher " + habits_.name + std::to_string(connections_.size() + 1), habits_.vhost,
        habits_.channels.size(), habits_.heeds_blocked,
        LibraryConnection::Calls{[this](Channel& channel) { set_up(channel); },
                                 [this](Channel& channel, const Message& mail) { work(channel, mail); },
                                 [this] { on_idle(); }, [this] { on_end(); }});
    for (size_t id = 1; id <= made.channels.size(); ++id) made.open(static_cast<uint16_t>(id));
    for (size_t left = std::exchange(owed_bursts_, 0); left > 0; --left) burst();
  }
  // The last one is on every channel, and has only publishes that must arrive.
  void burst(bool is_last = false) {
    is_finishing_ = is_finishing_ || is_last;
    if (connection() == nullptr || !connection()->is_usable()) {
      owed_bursts_++;
      if (habits_.is_brief) connect();
      return;
    }
    std::vector<Channel>& channels = connection()->channels;
    const size_t chosen = clock_.below(channels.size());
    for (size_t at = 0; at < channels.size(); ++at) {
      if (at != chosen && !is_finishing_ && !clock_.one_in(3)) continue;
      Channel& channel = channels[at];
      if (habits_.declares_later && connection()->order_key.empty() && clock_.one_in(2))
        declare_second_queue(channel, true);
      if (habits_.declares_again && connection()->has_declared) declare(channel);
      if (habits_.binds_and_leaves) bind_and_leave(channel);
      if (habits_.publishes_behind_declaration && habits_.channels[at] != Mode::transactions &&
          clock_.one_in(2))
        publish_behind_declaration(channel);
      for (size_t left = habits_.only_declares || habits_.ways.empty() ? 0
                                                                       : 1 + clock_.below(habits_.burst_max);
           left > 0; --left)
        channel.steps.emplace_back([this, &channel] { publish(channel, any_way()); });
      if (habits_.channels[at] == Mode::transactions) end_transaction(channel, !clock_.one_in(4));
      if (habits_.has_chores && !is_finishing_ && clock_.one_in(2)) do_chore(channel);
      if (habits_.renews_channels && !is_finishing_) replace(channel);
    }
    connection()->run();
  }
  std::string what_waits() const { return connections_.empty() ? "" : connections_.back().what_waits(); }
  void judge() const {
    clock_.expect(!habits_.has_exclusive_queue || habits_.is_brief ||
                      stage_.topology.has_exclusive(connections_.back().record.name),
                  "a connection has outlived its exclusive queue");
  }

  std::function<void()> on_done = [] {};  // it has left, and has no burst to make up for

 private:
  using Channel = LibraryConnection::Channel;
  using Spools = PublishRecord::Spools;
  static constexpr uint8_t passive = 1, durable = 2, exclusive = 4, auto_delete = 8;

  // Null: it has none now.
  LibraryConnection* connection() {
    return connections_.empty() || connections_.back().record.ended_ms != never ? nullptr
                                                                                : &connections_.back();
  }
  bool has_way(Way way) const { return std::ranges::count(habits_.ways, way) != 0; }
  void on_end() {
    const bool is_done = habits_.is_brief ? owed_bursts_ == 0 && connections_.back().has_declared : has_left_;
    if (is_done) return on_done();
    clock_.after(1 + clock_.below(400), [this] { connect(); });
  }
  void on_idle() {
    if (has_left_ || (habits_.is_brief && (connection()->what_waits().empty() || clock_.one_in(3))))
      connection()->close();
  }

  // --- requests ---

  // A method of the classes exchange and queue. An unbind has no bits, and a delete or a purge has no table.
  static Buffer topology_frame(uint16_t id, uint32_t number, std::initializer_list<std::string_view> names,
                               uint8_t bits = 0, const Buffer& arguments = {}) {
    namespace method = proto::method;
    return method_frame(id, number, [&](Buffer& out) {
      put_u16(out, 0);
      for (const std::string_view name : names) put_shortstr(out, name);
      if (number != method::queue_unbind) out.push_back(bits);
      if (number != method::queue_delete && number != method::exchange_delete &&
          number != method::queue_purge)
        put_longstr(out, as_text(arguments));
    });
  }
  static proto::TopologyMethod decoded(const Buffer& frame) {
    return proto::decode_topology_method(proto::whole_frame(frame).payload).value();
  }
  std::vector<Buffer> declarations(uint16_t id) const {
    namespace method = proto::method;
    std::vector<Buffer> frames;
    const std::string& key = habits_.name;
    if (!habits_.queues_of.empty()) return frames;
    if (habits_.consumes)
      frames.push_back(topology_frame(id, method::queue_declare, {Broker::mail_queue}, durable));
    for (const auto& [exchange, way] : std::initializer_list<std::pair<std::string, Way>>{
             {"orders", Way::order}, {"events", Way::event}, {"bulk", Way::bulk}, {"logs", Way::log}}) {
      if (way != Way::order && !has_way(way)) continue;
      const std::string queue = exchange + " of " + key;
      const std::string source = habits_.has_inner_exchange ? "inner " + queue : exchange;
      frames.push_back(topology_frame(id, method::exchange_declare, {exchange, "direct"}, durable));
      if (habits_.has_inner_exchange) {
        frames.push_back(topology_frame(id, method::exchange_declare, {source, "direct"}, durable));
        frames.push_back(topology_frame(id, method::exchange_bind, {source, exchange, key}));
      }
      Buffer arguments;
      if (habits_.has_long_declaration) proto::put_field(arguments, "note", std::string(3000, 'n'));
      frames.push_back(topology_frame(id, method::queue_declare, {queue},
                                      habits_.consumes_own_orders ? auto_delete : durable, arguments));
      frames.push_back(topology_frame(id, method::queue_bind, {queue, source, key}));
    }
    return frames;
  }
  // Nobody makes an auto-delete queue for a client that has left.
  void ask_to_declare(Channel& channel, const Buffer& frame) {
    LibraryConnection& own = *connection();
    own.ask(channel, frame,
            [this, &own, method = decoded(frame), asked_ms = clock_.now_ms](const proto::Frame&) {
              if (!habits_.consumes_own_orders || !method.is_about_queue())
                stage_.topology.note_answered(method, asked_ms, own.record);
            });
  }
  void declare_without_wait(Channel& channel, Buffer frame) {
    constexpr size_t bits_from_end = 6;
    const uint8_t no_wait = decoded(frame).source.empty() ? 16 : 1;
    frame[frame.size() - bits_from_end] |= no_wait;
    channel.steps.emplace_back([&own = *connection(), frame] { own.send(frame); });
  }
  void declare(Channel& channel) {
    LibraryConnection& own = *connection();
    const std::vector<Buffer> frames = declarations(channel.id);
    for (const Buffer& frame : frames) {
      const bool waits = !habits_.declares_without_wait || &frame == &frames.back();
      waits ? ask_to_declare(channel, frame) : declare_without_wait(channel, frame);
    }
    if (habits_.has_exclusive_queue)
      own.ask(channel,
              topology_frame(channel.id, proto::method::queue_declare, {own.record.name}, exclusive));
    // On its later connections, the standby can then answer from memory.
    if (habits_.declares_later && connections_.size() == 1 && !clock_.one_in(4))
      declare_second_queue(channel, false);
    channel.steps.emplace_back([&own] { own.has_declared = true; });
  }
  void declare_second_queue(Channel& channel, bool uses_it) {
    LibraryConnection& own = *connection();
    const std::string queue = "later orders of " + habits_.name;
    own.ask(channel, topology_frame(channel.id, proto::method::queue_declare, {queue}, durable));
    own.ask(channel, topology_frame(channel.id, proto::method::queue_bind, {queue, "orders", queue}),
            [&own, queue, uses_it](const proto::Frame&) {
              if (uses_it) own.order_key = queue;
            });
  }
  // The binding needs the exchange and the queue that this connection has declared earlier.
  void bind_and_leave(Channel& channel) {
    ask_to_declare(channel, declarations(channel.id).back());
    channel.steps.emplace_back([this] { has_left_ = true; });
  }
  // It has few such queues, so memory knows some of them.
  void publish_behind_declaration(Channel& channel) {
    LibraryConnection& own = *connection();
    const std::string queue = "queue " + std::to_string(clock_.below(3)) + " of " + habits_.name;
    const auto published = std::make_shared<PublishRecord*>();
    own.needs_broker = own.record.may_need_broker = true;
    declare_without_wait(channel, topology_frame(channel.id, proto::method::queue_declare, {queue}, durable));
    own.ask(
        channel, topology_frame(channel.id, proto::method::queue_bind, {queue, "orders", queue}),
        [published](const proto::Frame&) { (*published)->is_behind_request = false; },
        [this, &own, &channel, queue, published] {
          const std::string usual_key = std::exchange(own.order_key, queue);
          *published = &publish(channel, Way::order);
          (*published)->is_behind_request = true;
          own.order_key = usual_key;
        });
  }
  // One consumer stays, so the queue must still be declared for its spooled messages.
  void consume_own_orders(Channel& channel) {
    LibraryConnection& own = *connection();
    own.needs_broker = own.record.may_need_broker = true;
    for (const char* const tag : {"first", "second"})
      own.ask(channel, test::consume(channel.id, "orders of " + habits_.name, tag));
    own.ask(channel, test::cancel(channel.id, clock_.one_in(2) ? "first" : "second"));
  }
  void set_up(Channel& channel) {
    LibraryConnection& own = *connection();
    const Mode mode = habits_.channels[channel.id - 1U];
    const bool consumes = habits_.consumes && channel.id == 1;
    if (consumes || mode == Mode::transactions || habits_.has_exclusive_queue || habits_.has_long_declaration)
      own.needs_broker = true;
    own.record.has_long_declaration = habits_.has_long_declaration;
    own.record.takes_jobs = habits_.consumes || habits_.consumes_own_orders;
    if (own.needs_broker || habits_.has_chores || habits_.declares_later || habits_.has_auto_delete_queue)
      own.record.may_need_broker = true;
    const auto enter_mode = [&channel, mode](const proto::Frame&) { channel.mode = mode; };
    if (mode == Mode::confirms)
      own.ask(channel, LibraryConnection::bare(channel.id, proto::method::confirm_select, 1), enter_mode);
    if (channel.id == 1 && (!own.has_declared || clock_.one_in(2))) declare(channel);
    if (habits_.consumes_own_orders) consume_own_orders(channel);
    if (mode == Mode::transactions && habits_.selects_late)
      channel.steps.emplace_back([this, &channel] { publish(channel, Way::order); });
    if (consumes) {
      Buffer qos;
      proto::put_qos(qos, channel.id, static_cast<uint16_t>(1 + clock_.below(3)));
      own.ask(channel, qos);
      consume(channel);
    }
    if (mode == Mode::transactions)
      own.ask(channel, LibraryConnection::bare(channel.id, proto::method::tx_select), enter_mode);
    if (habits_.has_auto_delete_queue && std::exchange(is_first_channel_, false))
      use_auto_delete_queue(channel);
  }
  void consume(Channel& channel) {
    const std::string tag = clock_.one_in(2) ? "" : "consumer " + std::to_string(++last_name_);
    connection()->ask(
        channel, test::consume(channel.id, Broker::mail_queue, tag),
        [&channel](const auto& ok) { channel.consumer_tag = proto::decode_consume_ok(ok.payload).value(); });
  }
  void use_auto_delete_queue(Channel& channel) {
    LibraryConnection& own = *connection();
    const std::string queue = "answers of " + habits_.name;
    own.needs_broker = true;
    own.ask(channel, topology_frame(channel.id, proto::method::queue_declare, {queue}, auto_delete));
    own.ask(channel, test::consume(channel.id, queue, queue));
    own.ask(channel, test::cancel(channel.id, queue), [this, &own, queue](const proto::Frame&) {
      // A consumer that the standby has only promised leaves no queue for the broker to delete.
      const Broker::Peer* const link = stage_.ledger.last_link(own.record);
      if (link == nullptr || link != stage_.topology.cancelled_on(queue)) return;
      stage_.topology.note_removed(decoded(topology_frame(1, proto::method::queue_delete, {queue})),
                                   "an auto-delete queue comes back after its client has ended it");
    });
    replace(channel);
  }
  // The steps behind this one are lost.
  void replace(Channel& channel) {
    connection()->ask(channel, test::close(channel.id, 200, "bye"), [this, &channel](const proto::Frame&) {
      if (connection()->is_usable()) connection()->open(channel.id);
    });
  }
  void do_chore(Channel& channel) {
    namespace method = proto::method;
    LibraryConnection& own = *connection();
    const uint16_t id = channel.id;
    const std::string queue = "orders of " + habits_.name;
    const std::string name = "scratch " + habits_.name + std::to_string(++last_name_);
    const auto make_and_remove = [&](const Buffer& declaration, const Buffer& removal) {
      own.ask(channel, declaration);
      own.ask(channel, removal, [this, undone = decoded(removal)](const proto::Frame&) {
        stage_.topology.note_removed(undone, "a declaration is repeated after its client has undone it");
      });
    };
    Buffer flow;
    switch (habits_.consumes && id == 1 && clock_.one_in(2) ? 0 : 1 + clock_.below(9)) {
      case 0:
        // The tag is known only when the step's turn has come.
        channel.steps.emplace_back([&own, &channel] {
          channel.awaited = method::basic_cancel_ok;
          own.send(test::cancel(channel.id, channel.consumer_tag));
        });
        return consume(channel);
      case 1:
        return make_and_remove(topology_frame(id, method::queue_declare, {name}, durable),
                               topology_frame(id, method::queue_delete, {name}));
      case 2:
        return make_and_remove(topology_frame(id, method::queue_bind, {queue, "orders", name}),
                               topology_frame(id, method::queue_unbind, {queue, "orders", name}));
      case 3:
        return make_and_remove(topology_frame(id, method::exchange_declare, {name, "direct"}),
                               topology_frame(id, method::exchange_delete, {name}));
      case 4:
        return own.ask(channel, topology_frame(id, method::queue_declare, {queue}, passive));
      case 5:
        return own.ask(channel, topology_frame(id, method::queue_purge, {queue}));
      case 6:
        proto::put_flow_active(flow, method::channel_flow, id);
        return own.ask(channel, flow);
      default:
        return replace(channel);
    }
  }

  // --- messages ---

  Way any_way() {
    if (habits_.spools_after_waiting && waiting_on_ != connection()) {
      if (stage_.ledger.outages.overlap(clock_.now_ms, clock_.now_ms)) waiting_on_ = connection();
      return Way::event;
    }
    const Way way = habits_.ways[clock_.below(habits_.ways.size())];
    return is_finishing_ && way >= Way::unroutable ? Way::order : way;
  }
  PublishRecord& publish(Channel& channel, Way way) {
    LibraryConnection& own = *connection();
    const bool is_event =
        way == Way::event || way == Way::log || (way >= Way::unroutable && clock_.one_in(3));
    const std::string exchange = way == Way::start         ? "starts"
                                 : way == Way::bulk        ? "bulk"
                                 : way == Way::log         ? "logs"
                                 : way == Way::no_exchange ? Ledger::no_exchange
                                 : is_event                ? "events"
                                                           : "orders";
    const std::string& owner = habits_.queues_of.empty() ? habits_.name : habits_.queues_of;
    const bool is_moved = way == Way::order && !own.order_key.empty();
    const std::string queue = is_moved                  ? own.order_key
                              : way == Way::start       ? Topology::step_queue
                              : way == Way::unroutable  ? Topology::no_queue
                              : way == Way::nacked      ? std::string(Broker::crowded_queue)
                              : way == Way::no_exchange ? Ledger::no_exchange
                                                        : exchange + " of " + owner;
    const bool is_mandatory = way == Way::unroutable ? !clock_.one_in(4) : clock_.one_in(3);
    const Spools spools =
        is_event || way == Way::request || way == Way::no_exchange || channel.mode == Mode::transactions
            ? Spools::no
        : way == Way::bulk || habits_.has_long_declaration || (way == Way::unroutable && is_mandatory)
            ? Spools::perhaps
            : Spools::yes;
    const std::string id = habits_.name + "-" + std::to_string(++last_publish_);
    const std::string payload = way == Way::bulk     ? padded(id, clock_.one_in(4) ? 2'200'000 : 1'100'000)
                                : way == Way::log    ? padded(id, log_bytes)
                                : clock_.one_in(5)   ? padded(id, claim_threshold_bytes + 50)
                                : !clock_.one_in(10) ? id
                                                     : "";
    if (spools != Spools::yes || way == Way::start) own.record.may_need_broker = true;
    if (way == Way::no_exchange) channel.expects_404 = true;
    if (way == Way::start || way == Way::no_exchange || way == Way::unroutable ||
        (channel.mode == Mode::plain && spools != Spools::yes))
      own.needs_broker = true;

    Buffer frames, fields;
    proto::put_publish(frames, channel.id,
                       {exchange, is_moved || way >= Way::unroutable ? queue : owner, is_mandatory});
    proto::put_field(fields, Ledger::own_field, id);
    const Buffer bare_header = header_frame(channel.id, payload.size(), id, fields);
    HeaderRewrite header(proto::decode_content_header(proto::whole_frame(bare_header).payload).value());
    if (way == Way::request) header.set(proto::reply_to, Broker::reply_queue);
    REQUIRE(header.put_frame(frames, channel.id, Message::frame_bytes_max));
    const size_t piece_bytes = std::min<size_t>(100'000, payload.size() / (1 + clock_.below(2)));
    for (size_t at = 0; at < payload.size(); at += piece_bytes)
      put(frames, body_frame(channel.id, std::string_view(payload).substr(at, piece_bytes)));
    clock_.note(own.record.name + " publishes " + id + " on channel " + std::to_string(channel.id) + " to " +
                exchange + ", for " + queue + (payload.size() > claim_threshold_bytes ? ", large" : ""));
    const uint64_t pause_ms =
        habits_.halts && way != Way::bulk && clock_.one_in(3) ? 1 + clock_.below(60) : 0;
    PublishRecord made{id, payload, queue, channel.mode, spools, is_mandatory, channel.record, 0, 0};
    made.may_be_guest = channel.mode == Mode::plain && spools == Spools::no && way != Way::request;
    return own.publish(channel, std::move(made), frames, pause_ms);
  }
  void end_transaction(Channel& channel, bool commits) {
    channel.steps.emplace_back([&channel, commits] {
      for (PublishRecord* const each : channel.uncommitted)
        each->outcome = commits ? PublishRecord::Outcome::committing : PublishRecord::Outcome::none;
    });
    const uint32_t number = commits ? proto::method::tx_commit : proto::method::tx_rollback;
    connection()->ask(channel, LibraryConnection::bare(channel.id, number),
                      [this, &channel, commits](const auto&) {
                        for (PublishRecord* const each : std::exchange(channel.uncommitted, {})) {
                          if (commits) stage_.ledger.on_committed(*each);
                        }
                      });
  }
  // In a transaction it may roll its work back, and do it again.
  void work(Channel& channel, const Message& mail) {
    clock_.note(connection()->record.name + " gets " + mail.id());
    clock_.expect(mail.body == mail.id(), mail.id() + " has changed on its way");
    clock_.expect(!connection()->is_blocked_by_spool,
                  "a nearly full spool blocks a consumer although the broker is up");
    const bool is_transactional = habits_.channels.front() == Mode::transactions;
    for (bool is_final = false; !is_final;) {
      is_final = !is_transactional || !clock_.one_in(4);
      channel.steps.emplace_back([this, &channel, id = mail.id(), tag = mail.tag, is_final] {
        const bool has_result = !habits_.ways.empty() && !clock_.one_in(5);
        const PublishRecord* const result = has_result ? &publish(channel, any_way()) : nullptr;
        if (is_final) stage_.ledger.acks[id] = result;
        channel.record->last_ack_ms = connection()->written_ms();
        connection()->send(test::ack(channel.id, tag));
      });
      if (is_transactional) end_transaction(channel, is_final);
    }
  }

  const Stage& stage_;
  Clock& clock_;
  const Habits habits_;
  std::list<LibraryConnection> connections_;
  size_t owed_bursts_ = 0, last_publish_ = 0, last_name_ = 0;
  const LibraryConnection* waiting_on_ = nullptr;  // an event of it has met an outage
  bool is_finishing_ = false, is_first_channel_ = true, has_left_ = false;
};

}  // namespace bellhop::test::model::spooling
