// The standby between a scripted relay, broker and spool.
#include "daemon/proxy/offline/standby.h"

#include "daemon/pipeline/header_edits.h"
#include "proto/questions.h"
#include "test/support/topology.h"
#include "test/unit/daemon/proxy/rig.h"

namespace bellhop::test {

namespace {

namespace method = proto::method;

std::string expiration_in(Bytes header) {
  return std::string(proto::decode_content_header(header).value().text(proto::expiration));
}

// Its appends end when a test says so.
class ScriptedLane : public SpoolLane {
 public:
  std::string bodies;  // of all appends, in their order
  std::string last_expiration;
  bool has_backlog = false, has_short_backlog = false, has_line = false, is_locked_out = false;
  size_t forwarder_calls = 0;
  uint64_t bytes = 0;

  void flush(const Result<void>& outcome = {}) {
    for (const auto& done : std::exchange(waiting_, {})) done({outcome});
  }

  bool is_in_use() const override { return has_backlog; }
  bool holds(const SpooledPublish&, bool) const override { return has_backlog || has_line; }
  bool is_nearly_through() const override { return has_short_backlog; }
  uint64_t waiting_bytes() const override { return bytes; }
  bool lacks_connection() const override { return is_locked_out; }
  void declare_soon() override { ++forwarder_calls; }
  void append(std::vector<SpooledPublish> publishes, std::shared_ptr<Executor>,
              std::function<void(AppendResult)> done) override {
    for (const SpooledPublish& each : publishes) bodies += as_text(each.body);
    last_expiration = expiration_in(publishes.back().header);
    has_backlog = true;
    waiting_.push_back(std::move(done));
  }

 private:
  std::vector<std::function<void(AppendResult)>> waiting_;
};

// It is itself the lane of the spooling routes.
class ScriptedSpool final : public Spool, public ScriptedLane {
 public:
  ScriptedLane guests;
  uint64_t guest_room_bytes = UINT64_MAX;

  SpoolLane& lane(const std::string&) override { return *this; }
  SpoolLane& guest_lane(const std::string&) override { return guests; }
  bool is_nearly_full() const override { return false; }
  bool has_room_for_guests(uint64_t more_bytes) const override { return more_bytes <= guest_room_bytes; }
  BrokerMemory& broker_memory() override { return memory_; }
  std::optional<Buffer> fact(const std::string&) const override { return {}; }
  void note_fact(const std::string&, Buffer) override {}

 private:
  BrokerMemory memory_{*this};
};

// `zeros`: how many bytes its arguments have.
Buffer bare(uint16_t channel, uint32_t number, size_t zeros = 0) {
  Buffer out;
  proto::put_empty_method(out, number, channel, zeros);
  return out;
}
Buffer flow_ok(uint16_t channel) {
  Buffer out;
  proto::put_flow_active(out, method::channel_flow_ok, channel);
  return out;
}
Buffer prefetch(uint16_t channel, uint16_t count) {
  Buffer out;
  proto::put_qos(out, channel, count);
  return out;
}
Buffer declare_queue(uint16_t channel, std::string_view queue) {
  Buffer out;
  put_declaration(out, channel, kept_queue_declaration(std::string(queue), {}));
  return out;
}

Buffer topology_on_channel_1(uint32_t number, std::initializer_list<std::string_view> names,
                             uint8_t bits = 0) {
  Buffer out;
  proto::put_frame(out, proto::frame_method, 1, topology_payload(number, names, bits, ""));
  return out;
}
std::string names_in(const DeclarationList& list) {
  std::string names;
  for (const proto::TopologyMethod& each : list.all())
    names += (names.empty() ? "" : ", ") + (each.source.empty() ? "" : each.source + ">") + each.name;
  return names;
}

// Channel 1 is open. Side channels count down from 100.
class StandbyRig : private SessionHost {
 public:
  explicit StandbyRig(bool has_broker, bool confirms = true) {
    session.shared.spool = spool;
    standby.emplace(*session.state, static_cast<SessionHost&>(*this), *session.memory, session.tasks, "/");
    if (has_broker) gain_broker();
    relay(bare(1, method::channel_open, 1));
    if (confirms) relay(bare(1, method::confirm_select, 1));
    if (has_broker) broker(bare(1, method::channel_open_ok, 4));
    if (has_broker && confirms) broker(bare(1, method::confirm_select_ok));
    to_relay();
    to_broker();
  }

  void relay(const Buffer& frames) {
    standby->from_relay().append(frames);
    standby->pump();
  }
  // A publish on channel 1, with these terms.
  void send(std::string_view body, PublishTerms terms = {}) {
    session.state->standby.terms.put(1, ++published_, std::move(terms));
    relay(publish(1, "x", "k", body));
  }
  void send_to(std::string_view exchange, std::string_view key, std::string_view body) {
    ++published_;
    relay(publish(1, exchange, key, body));
  }
  void send_spoolable(std::string_view body) { send(body, {true}); }
  void send_expiring(std::string_view expiration, bool spools) {
    const Buffer bare_header = header_frame(1, 1);
    HeaderRewrite header(proto::decode_content_header(proto::whole_frame(bare_header).payload).value());
    header.set(proto::expiration, expiration);
    Buffer frames;
    proto::put_publish(frames, 1, {"x", "k"});
    REQUIRE(header.put_frame(frames, 1, 4096));
    session.state->standby.terms.put(1, ++published_, {spools});
    relay(joined({frames, body_frame(1, "a")}));
  }
  // Of the last publish since the previous look at the broker's frames.
  std::string expiration_at_broker() {
    Buffer frames;
    for (; !broker_outbox_.empty(); broker_outbox_.drop_front(broker_outbox_.front().size()))
      put(frames, broker_outbox_.front());
    std::string expiration;
    for (const Buffer& raw : split(frames)) {
      const proto::Frame frame = proto::whole_frame(raw);
      if (frame.type == proto::frame_header) expiration = expiration_in(frame.payload);
    }
    return expiration;
  }
  void broker(const Buffer& frames) {
    for (const Buffer& raw : split(frames)) {
      take_answers();
      if (const auto passed = standby->on_broker_frame(proto::whole_frame(raw))) answers_.append(passed->raw);
    }
    standby->pump();
  }
  void gain_broker() {
    standby->gain_broker(broker_outbox_);
    standby->pump();
  }
  void begin_drain() { session.shared.drain.phase = session.state->phase = EndPhase::awaiting_handlers; }
  void wait_ms(uint64_t ms) {
    session.now += ms;
    standby->pump();
  }
  uint64_t connect_timeout_ms() const { return session.config->broker.connect_timeout_ms; }
  void wait_out_connect_timeout() { wait_ms(connect_timeout_ms()); }
  // The broker accepts a declaration of channel 1.
  void declare(const Buffer& frame) {
    relay(frame);
    Buffer reply;
    proto::put_declaration_ok(reply, 1,
                              proto::decode_topology_method(proto::whole_frame(frame).payload).value());
    broker(reply);
    to_relay();
    to_broker();
  }
  std::string to_relay() {
    take_answers();
    return taken(answers_);
  }
  std::string to_broker() { return taken(broker_outbox_); }
  bool is_spool_ack(uint64_t tag) { return session.state->standby.spool_acks.take(1, tag).has_value(); }

  // Channel 1 has published without confirms, consumes, and has selected transactions.
  void begin_split_transactions() {
    send_spoolable("a");
    relay(joined({consume(1, "q", "c"), bare(1, method::tx_select)}));
    broker(joined({ack(1, 1), named(1, method::basic_consume_ok, "c"), flow_ok(1)}));
    REQUIRE(to_relay() == "1 consume-ok, 1 tx-select-ok");
    to_broker();
  }

  Rig session;
  const std::shared_ptr<ScriptedSpool> spool = std::make_shared<ScriptedSpool>();
  std::optional<Standby> standby;
  std::string connection_closed;

 private:
  void take_answers() {
    if (standby->has_answers()) answers_.append(standby->take_answers());
  }
  uint64_t now_ms() const override { return session.now; }
  void wake_within(uint64_t) override {}
  std::optional<size_t> widen_client_socket() override { return {}; }
  void close_connection(uint16_t code, const std::string&, uint32_t) override {
    connection_closed = std::to_string(code);
  }
  void cut_client_off(const std::string& reason) override { connection_closed = reason; }

  Outbox broker_outbox_, answers_;
  uint64_t published_ = 0;
};

constexpr bool with_broker = true, without_broker = false, without_confirms = false;
constexpr uint8_t auto_delete_bit = 8;

}  // namespace

TEST_CASE("standby: a publish goes to the broker, and its copy ends with the confirm") {
  StandbyRig rig(with_broker);
  rig.send_spoolable("a");
  CHECK(rig.to_broker() == "1 publish x/k, 1 header 1, 1 body a");
  CHECK(!rig.standby->is_idle());
  rig.broker(ack(1, 1));
  CHECK(rig.to_relay() == "1 ack 1");
  CHECK(!rig.is_spool_ack(1));
  CHECK(rig.standby->is_idle());
  CHECK(rig.spool->bodies.empty());
}

TEST_CASE("standby: without a broker the confirm follows the spool's flush") {
  StandbyRig rig(without_broker);
  rig.send_spoolable("a");
  CHECK(rig.spool->bodies == "a");
  CHECK(rig.to_relay().empty());
  SECTION("it succeeds") {
    rig.spool->flush();
    CHECK(rig.to_relay() == "1 ack 1");
    CHECK(rig.is_spool_ack(1));
  }
  SECTION("it fails") {
    rig.spool->flush(Error{"disk error"});
    CHECK(rig.to_relay() == "1 nack 1");
  }
}

TEST_CASE("standby: another publish waits for a broker, then is refused and loses its payload") {
  StandbyRig rig(without_broker);
  rig.send("a", {false, rig.session.first, "key"});
  CHECK(rig.to_relay().empty());
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 nack 1");
  CHECK(rig.session.first->removed == std::vector<std::string>{"key"});
}

TEST_CASE("standby: a local client is told why its channel is closed") {
  StandbyRig rig(without_broker);
  const auto link = rig.session.become_local();
  rig.send("a");
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 close 320");
  CHECK(link->take_result(1, LocalLink::closing_tag).value_or(PublishResult{}).what == Published::not_sent);
}

TEST_CASE("standby: a lost broker's copies are spooled, and other unconfirmed publishes refused") {
  StandbyRig rig(with_broker);
  rig.send_spoolable("a");
  rig.send("b");
  rig.send_spoolable("c");
  REQUIRE(rig.standby->can_stay());
  rig.standby->lose_broker(true);
  CHECK(rig.spool->bodies == "ac");
  CHECK(rig.to_relay() == "1 nack 2");
  rig.spool->flush();
  CHECK(rig.to_relay() == "1 ack 3 multiple");
}

TEST_CASE("standby: a copy whose declarations the spool cannot remember is spooled, but not confirmed") {
  StandbyRig rig(with_broker);
  const bool is_local = GENERATE(false, true);
  if (is_local) rig.session.become_local();
  DeclarationList others;
  for (size_t number = 0; number < DeclarationList::count_max; ++number) {
    const Buffer frame = declare_queue(1, std::to_string(number));
    others.add(proto::decode_topology_method(proto::whole_frame(frame).payload).value());
  }
  REQUIRE(rig.spool->broker_memory().require("/", others));
  rig.relay(declare_queue(1, "q"));
  rig.broker(bare(1, method::queue_declare_ok, 9));
  rig.send_spoolable("a");
  rig.to_relay();

  rig.standby->lose_broker(true);
  rig.spool->flush();
  CHECK(rig.spool->bodies == "a");
  CHECK(rig.to_relay() == (is_local ? "1 close 504" : "1 nack 1"));
  rig.to_broker();
  rig.gain_broker();
  CHECK(rig.to_broker() == (is_local ? "" : "1 open, 1 select"));
}

TEST_CASE("standby: a session cannot stay with what only its broker knows") {
  StandbyRig rig(with_broker, without_confirms);
  REQUIRE(rig.standby->can_stay());
  SECTION("a publish of which it has no copy") {
    rig.send("a");
  }
  SECTION("a consumer") {
    rig.relay(consume(1, "q", "c"));
  }
  SECTION("an unanswered declaration that is new") {
    rig.relay(declare_queue(1, "q"));
  }
  SECTION("a new declaration before a request that memory could answer") {
    rig.relay(joined({declare_queue(1, "q"), prefetch(1, 1)}));
  }
  SECTION("a close that crosses the broker's") {
    rig.relay(close(1, 200, "bye"));
    rig.broker(close(1, 404, "no exchange"));
  }
  CHECK(!rig.standby->can_stay());
}

TEST_CASE("standby: the next broker gets the channel again, and counts from 1") {
  StandbyRig rig(without_broker);
  rig.relay(prefetch(1, 5));
  rig.send_spoolable("a");
  rig.spool->flush();
  CHECK(rig.to_relay() == "1 qos-ok, 1 ack 1");
  rig.gain_broker();
  CHECK(rig.to_broker() == "1 open, 1 select, 1 qos 5");
  rig.broker(joined({bare(1, method::channel_open_ok, 4), bare(1, method::basic_qos_ok)}));
  CHECK(rig.to_relay().empty());

  rig.send_spoolable("b");  // must not overtake the spooled one
  rig.spool->flush();
  CHECK(rig.spool->bodies == "ab");
  rig.spool->has_backlog = false;
  rig.send_spoolable("c");
  CHECK(rig.to_broker() == "1 publish x/k, 1 header 1, 1 body c");
  rig.broker(ack(1, 1));
  CHECK(rig.to_relay() == "1 ack 2, 1 ack 3");
}

TEST_CASE("standby: without a broker only a known declaration is answered") {
  StandbyRig rig(with_broker);
  rig.relay(declare_queue(1, "known"));
  rig.broker(method_frame(1, method::queue_declare_ok, [](Buffer& out) { out.resize(out.size() + 9); }));
  rig.to_relay();
  rig.standby->lose_broker(true);
  rig.relay(joined({declare_queue(1, "known"), declare_queue(1, "new")}));
  CHECK(rig.to_relay() == "1 declare-ok");
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 close 541");
  CHECK(rig.standby->declarations().all().size() == 1);
}

TEST_CASE("standby: promised consumers start with the prefetch that each had") {
  StandbyRig rig(without_broker, without_confirms);
  rig.relay(joined({prefetch(1, 1), consume(1, "q", "c"), prefetch(1, 2), consume(1, "q", ""),
                    consume(1, "q", "gone"), cancel(1, "gone"), prefetch(1, 3)}));
  CHECK(rig.to_relay() == "1 qos-ok");
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 consume-ok, 1 qos-ok, 1 consume-ok, 1 consume-ok, 1 cancel-ok, 1 qos-ok");
  rig.gain_broker();
  CHECK(rig.to_broker() == "1 open, 1 qos 1, 1 consume, 1 qos 2, 1 consume, 1 qos 3");
  const Buffer qos_ok = bare(1, method::basic_qos_ok);
  rig.broker(joined({bare(1, method::channel_open_ok, 4), qos_ok, deliver(1, "c", 1, "m"), qos_ok, qos_ok}));
  CHECK(rig.to_relay() == "1 deliver 1, 1 header 1, 1 body m");
  CHECK(!rig.standby->can_stay());
}

TEST_CASE("standby: a closed channel takes its promised consumer along") {
  StandbyRig rig(without_broker);
  rig.relay(joined({consume(1, "q", "c"), close(1, 200, "bye")}));
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 consume-ok, 1 close-ok");
  rig.gain_broker();
  CHECK(rig.to_broker().empty());
}

TEST_CASE("standby: a consumer that only a broker can grant ends the session") {
  StandbyRig rig(without_broker);
  rig.relay(consume(1, "", "c"));
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay().empty());
  CHECK(rig.standby->take_reason_to_leave().starts_with("CONNECTION_FORCED"));
}

TEST_CASE("standby: tx.select renews a channel that only the standby has put into confirm mode") {
  StandbyRig rig(with_broker, without_confirms);
  rig.send_spoolable("a");
  rig.relay(bare(1, method::tx_select));
  CHECK(rig.to_broker() == "1 select, 1 publish x/k, 1 header 1, 1 body a");
  rig.broker(ack(1, 1));
  CHECK(rig.to_broker() == "1 close 200");
  SECTION("the relay notices nothing") {
    rig.broker(bare(1, method::channel_close_ok));
    CHECK(rig.to_broker() == "1 open, 1 tx-select");
    rig.broker(joined({bare(1, method::channel_open_ok, 4), bare(1, method::tx_select_ok)}));
    CHECK(rig.to_relay() == "1 tx-select-ok");
  }
  SECTION("the broker's close crosses, and is answered last") {
    rig.broker(close(1, 404, "no exchange"));
    CHECK(rig.to_broker().empty());
    rig.broker(bare(1, method::channel_close_ok));
    CHECK(rig.to_broker() == "1 close-ok");
    CHECK(rig.to_relay() == "1 close 404");
  }
}

TEST_CASE("standby: a split transaction publishes on a side channel and holds its acks") {
  StandbyRig rig(with_broker, without_confirms);
  rig.begin_split_transactions();
  rig.relay(ack(1, 7));
  rig.send_spoolable("r");
  CHECK(rig.to_broker() == "100 open, 100 tx-select, 100 publish x/k, 100 header 1, 100 body r");
  rig.broker(joined({bare(100, method::channel_open_ok, 4), bare(100, method::tx_select_ok)}));

  SECTION("commit: the acks follow the publishes, and a return precedes the answer") {
    rig.relay(bare(1, method::tx_commit));
    rig.broker(flow_ok(1));
    CHECK(rig.to_broker() == "1 flow, 100 commit");
    Buffer returned;
    proto::put_return(returned, 100, {312, "NO_ROUTE", "x", "k"});
    rig.broker(
        joined({returned, header_frame(100, 1), body_frame(100, "r"), bare(100, method::tx_commit_ok)}));
    CHECK(rig.to_broker() == "100 close 200, 1 ack 7, 1 flow");
    rig.broker(flow_ok(1));
    CHECK(rig.to_relay() == "1 return 312 x/k, 1 header 1, 1 body r, 1 commit-ok");
    CHECK(rig.standby->is_idle());
  }
  SECTION("rollback: the next commit acknowledges nothing") {
    rig.relay(joined({bare(1, method::tx_rollback), bare(1, method::tx_commit)}));
    CHECK(rig.to_broker() == "100 close 200, 1 flow, 1 flow");
    rig.broker(joined({flow_ok(1), flow_ok(1)}));
    CHECK(rig.to_relay() == "1 rollback-ok, 1 commit-ok");
  }
  SECTION(
      "the broker closes the side channel during the commit: its owner is closed, and acknowledges nothing") {
    rig.relay(bare(1, method::tx_commit));
    rig.broker(joined({flow_ok(1), close(100, 404, "no exchange"), bare(1, method::channel_close_ok)}));
    CHECK(rig.to_broker() == "1 flow, 100 commit, 100 close-ok, 1 close 200");
    CHECK(rig.to_relay() == "1 close 404");
    CHECK(rig.standby->is_idle());
  }
  SECTION("the broker closes the owner during the commit: the side channel is rolled back") {
    rig.relay(bare(1, method::tx_commit));
    rig.broker(close(1, 406, "timeout"));
    rig.relay(bare(1, method::channel_close_ok));
    CHECK(rig.to_broker() == "1 flow, 100 close 200, 1 close-ok");
    CHECK(rig.to_relay() == "1 close 406");
  }
  SECTION("the broker's close of the side channel crosses a rollback, and is answered last") {
    rig.relay(bare(1, method::tx_rollback));
    rig.broker(close(100, 404, "no exchange"));
    CHECK(rig.to_broker() == "100 close 200, 1 flow");
    rig.broker(bare(100, method::channel_close_ok));
    CHECK(rig.to_broker() == "100 close-ok");
  }
  SECTION("the client wants the side channel's number") {
    rig.relay(bare(100, method::channel_open, 1));
    CHECK(rig.to_broker().empty());
    SECTION("it gets it after the transaction") {
      rig.relay(bare(1, method::tx_rollback));
      rig.broker(bare(100, method::channel_close_ok));
      CHECK(rig.to_broker() == "100 close 200, 1 flow, 100 open");
    }
    SECTION("it does not wait for ever") {
      rig.wait_out_connect_timeout();
      CHECK(rig.connection_closed == "506");
    }
  }
}

TEST_CASE("standby: a close of the side channel is answered after the body that is under way") {
  StandbyRig rig(with_broker, without_confirms);
  rig.begin_split_transactions();
  rig.relay(half_of(publish(1, "x", "k", "ab")));
  rig.to_broker();
  rig.broker(close(100, 404, "no exchange"));
  CHECK(rig.to_broker().empty());
  rig.relay(body_frame(1, "b"));
  CHECK(rig.to_broker() == "100 body b, 100 close-ok, 1 close 200");
}

TEST_CASE("standby: crossing closes free the channel's number in either order") {
  StandbyRig rig(with_broker);
  const Buffer close_ok = bare(1, method::channel_close_ok);
  SECTION("the relay begins, and answers first") {
    rig.relay(close(1, 200, "bye"));
    rig.broker(close(1, 404, "no exchange"));
    rig.relay(close_ok);
    rig.broker(close_ok);
  }
  SECTION("the broker begins, and answers first") {
    rig.broker(close(1, 404, "no exchange"));
    rig.relay(close(1, 200, "bye"));
    rig.broker(close_ok);
    rig.relay(close_ok);
  }
  CHECK(rig.to_relay() == "1 close 404, 1 close-ok");
  rig.relay(bare(1, method::channel_open, 1));
  CHECK(rig.to_broker() == "1 close 200, 1 close-ok, 1 open");
}

TEST_CASE("standby: a close does not overtake a publish that waits for the disk") {
  StandbyRig rig(without_broker);
  rig.send_spoolable("a");
  rig.relay(close(1, 200, "bye"));
  CHECK(rig.to_relay().empty());
  rig.spool->flush();
  rig.standby->pump();
  CHECK(rig.to_relay() == "1 ack 1, 1 close-ok");
}

TEST_CASE("standby: a publish without confirms has its wait subtracted from its expiration") {
  struct Row {
    const char* sent;
    uint64_t waited_ms;
    bool confirms;
    const char* forwarded;
  };
  const Row row = GENERATE(Row{"5000", 999, false, "5000"}, Row{"5000", 1000, false, "4000"},
                           Row{"2000", 3000, false, "0"}, Row{"-1", 2000, false, "-1"},
                           Row{"soon", 2000, false, "soon"}, Row{"5000", 2000, true, "5000"});
  StandbyRig rig(without_broker, row.confirms);
  rig.relay(declare_queue(1, "unknown"));
  rig.send_expiring(row.sent, false);
  rig.wait_ms(row.waited_ms);
  rig.gain_broker();
  CHECK(rig.expiration_at_broker() == row.forwarded);
}

TEST_CASE("standby: each wait of a spooling publish without confirms is subtracted once") {
  StandbyRig rig(without_broker, without_confirms);
  rig.relay(declare_queue(1, "unknown"));
  rig.send_expiring("60000", true);
  rig.wait_ms(2000);
  SECTION("it goes behind a backlog") {
    rig.spool->has_backlog = true;
    rig.gain_broker();
    CHECK(rig.spool->last_expiration == "58000");
  }
  SECTION("it goes to a broker that never confirms it") {
    rig.gain_broker();
    CHECK(rig.expiration_at_broker() == "58000");
    rig.wait_ms(30'000);
    rig.standby->lose_broker(false);
    CHECK(rig.spool->last_expiration == "28000");
  }
}

TEST_CASE("standby: guests and spooling publishes enter their own lanes") {
  StandbyRig rig(without_broker, without_confirms);
  rig.send("a");
  CHECK(!rig.standby->uses_spool());
  rig.send_spoolable("b");
  rig.send("c");
  CHECK((rig.spool->guests.bodies == "ac" && rig.spool->bodies == "b"));
  rig.spool->flush();
  CHECK(!rig.standby->is_idle());
  rig.spool->guests.flush();
  rig.wait_out_connect_timeout();
  CHECK((rig.to_relay().empty() && rig.standby->take_reason_to_leave().empty() && rig.standby->is_idle()));
}

TEST_CASE("standby: later publishes follow a guest until its lane is empty, but no spooling route does") {
  StandbyRig rig(without_broker, without_confirms);
  rig.send("a");
  rig.gain_broker();
  rig.send("b");
  rig.spool->guests.flush();
  CHECK(rig.to_broker() == "1 open");
  rig.send_spoolable("order");
  CHECK(rig.to_broker().ends_with("1 body order"));
  rig.send("c");  // it need not wait for that order's confirm
  rig.spool->guests.flush();
  rig.spool->guests.has_backlog = false;
  rig.spool->has_backlog = true;
  rig.send("d");
  CHECK(rig.to_broker().ends_with("1 body d"));
  rig.spool->guests.has_backlog = true;
  rig.send("e");
  CHECK(rig.to_broker().ends_with("1 body e"));
  CHECK(rig.spool->guests.bodies == "abc");
}

TEST_CASE("standby: a connection without guests passes the backlog on other routes") {
  StandbyRig rig(with_broker, without_confirms);
  rig.spool->has_backlog = rig.spool->guests.has_backlog = true;
  rig.send("a");
  CHECK(rig.to_broker() == "1 publish x/k, 1 header 1, 1 body a");
}

TEST_CASE("standby: a publish without confirms that cannot wait ends the session at once") {
  StandbyRig rig(without_broker, without_confirms);
  SECTION("a guest without room in a drain") {
    rig.spool->guest_room_bytes = 0;
    rig.begin_drain();
    rig.send("a");
  }
  SECTION("a direct reply") {
    rig.send_to("", "amq.rabbitmq.reply-to.caller", "a");
  }
  rig.send_spoolable("b");
  CHECK(rig.standby->take_reason_to_leave().starts_with("CONNECTION_FORCED"));
  rig.standby->lose_broker(false);
  CHECK(rig.spool->bodies == "b");
}

TEST_CASE("standby: a direct reply waits while the broker may only be slow") {
  constexpr uint64_t slow_ms = 60'000;
  StandbyRig rig(with_broker, without_confirms);
  rig.standby->lose_broker(true);
  rig.standby->prolong_waits(slow_ms);
  rig.send_to("", "amq.rabbitmq.reply-to.caller", "a");
  rig.wait_ms(slow_ms - 1);
  CHECK(rig.standby->take_reason_to_leave().empty());
  SECTION("it answers again") {
    rig.gain_broker();
    CHECK(rig.to_broker().ends_with("1 body a"));
  }
  SECTION("it stays away") {
    rig.wait_ms(1);
    CHECK(rig.standby->take_reason_to_leave().starts_with("CONNECTION_FORCED"));
  }
}

TEST_CASE("standby: a guest without room waits for as long as the outage lasts") {
  StandbyRig rig(without_broker, without_confirms);
  rig.send("a");
  rig.spool->guests.flush();
  rig.spool->guest_room_bytes = 0;
  rig.send("b");
  rig.wait_ms(3'600'000);
  CHECK(rig.standby->take_reason_to_leave().empty());
  CHECK((rig.standby->has_waiting_guest() && rig.standby->wait() == WaitReason::spool_full));
  SECTION("the spool gets room") {
    rig.spool->guest_room_bytes = UINT64_MAX;
    rig.wait_ms(100);
    CHECK(rig.spool->guests.bodies == "ab");
  }
  SECTION("the broker returns, and the guest stays behind the earlier one") {
    rig.gain_broker();
    CHECK(rig.to_broker() == "1 open");
    rig.spool->guests.has_backlog = false;
    rig.wait_ms(100);
    CHECK(rig.to_broker().ends_with("1 body b"));
  }
  CHECK(!rig.standby->has_waiting_guest());
}

TEST_CASE(
    "standby: a connection leaves an eighth of its guests' bytes to others, until its client has gone") {
  StandbyRig rig(without_broker, without_confirms);
  for (int left = 80; left > 0; --left) rig.send(std::string(4000, 'a'));
  rig.spool->guest_room_bytes = 40'000;
  rig.send("b");
  CHECK(rig.standby->has_waiting_guest());
  if (GENERATE(false, true)) {
    rig.session.state->client_gone = true;
  } else {
    rig.spool->guest_room_bytes = 50'000;
  }
  rig.wait_ms(100);
  CHECK(rig.spool->guests.bodies.ends_with("ab"));
}

TEST_CASE("standby: with a broker, a connection adds at most what the guests' lane held and 4 MiB") {
  constexpr uint64_t mib = 1 << 20;
  StandbyRig rig(without_broker, without_confirms);
  rig.send("a");
  rig.spool->guests.bytes = mib;
  rig.gain_broker();
  for (int left = 2000; left > 0 && !rig.standby->has_waiting_guest(); --left) {
    rig.spool->guests.flush();
    rig.send(std::string(4000, 'b'));
  }
  // The standby also counts what it needs to hold each publish.
  CHECK(rig.spool->guests.bodies.size() > 4 * mib);
  CHECK(rig.spool->guests.bodies.size() < 5 * mib);
  CHECK(rig.to_broker() == "1 open");
  rig.begin_drain();  // which would drop the guest if the lane took longer than it does
  rig.wait_ms(100);
  CHECK(!rig.standby->has_waiting_guest());
}

TEST_CASE("standby: a connection may add another 4 MiB once only lines wait in the guests' lane") {
  StandbyRig rig(without_broker, without_confirms);
  ScriptedLane& lane = rig.spool->guests;
  rig.send("a");
  lane.bytes = 1;
  rig.gain_broker();
  const auto fill = [&] {
    const size_t before = lane.bodies.size();
    for (int left = 2000; left > 0 && !rig.standby->has_waiting_guest(); --left) {
      lane.flush();
      rig.send(std::string(4000, 'b'));
    }
    return lane.bodies.size() - before;
  };
  fill();
  lane.flush();
  lane.has_backlog = false;
  lane.has_line = true;
  rig.wait_ms(100);
  const size_t added_bytes = fill();
  CHECK((added_bytes > 3 << 20 && added_bytes < 4 << 20));
}

TEST_CASE("standby: a connection does not wait for a forwarder at a connection limit until room runs out") {
  StandbyRig rig(without_broker, without_confirms);
  ScriptedLane& lane = rig.spool->guests;
  rig.send("a");
  lane.bytes = 1;
  lane.is_locked_out = true;
  rig.gain_broker();
  for (int left = 2000; left > 0; --left) {
    lane.flush();
    rig.send(std::string(4000, 'b'));
  }
  CHECK(lane.bodies.size() == 1 + 2000 * 4000);
  CHECK(!rig.standby->awaits_locked_out_forwarder());
  rig.spool->guest_room_bytes = 0;
  rig.send("c");
  CHECK(rig.standby->awaits_locked_out_forwarder());
  lane.is_locked_out = false;
  CHECK((rig.standby->has_waiting_guest() && !rig.standby->awaits_locked_out_forwarder()));
}

TEST_CASE("standby: blocked guests leave half of the memory for large bodies to the spooling routes") {
  constexpr size_t mib = 1 << 20;
  StandbyRig rig(without_broker, without_confirms);
  Quota& room = rig.session.shared.spoolable_bodies;
  room.set_bytes_max(8 * mib);
  rig.spool->guest_room_bytes = 0;
  for (const char letter : {'a', 'b'}) rig.send(std::string(3 * mib, letter));
  rig.wait_ms(3'600'000);
  CHECK(room.used_bytes() < 4 * mib);
  CHECK((rig.standby->take_reason_to_leave().empty() && rig.standby->wait() == WaitReason::spool_full));
  rig.spool->guest_room_bytes = UINT64_MAX;
  rig.wait_ms(100);
  rig.spool->guests.flush();
  rig.wait_ms(100);
  CHECK((rig.spool->guests.bodies == std::string(3 * mib, 'a') + std::string(3 * mib, 'b')));
}

TEST_CASE(
    "standby: a large guest passes others' blocked ones if the spool has room, or else is blocked too") {
  constexpr size_t mib = 1 << 20;
  StandbyRig rig(without_broker, without_confirms);
  Quota& room = rig.session.shared.spoolable_bodies;
  room.set_bytes_max(8 * mib);
  size_t others_bytes = 3 * mib, needed_bytes = 2 * mib;
  SECTION("the others keep within half of the memory") {}
  SECTION("they exceed that half, so the spool needs room for them too") {
    others_bytes = 5 * mib;
    needed_bytes = 7 * mib;
  }
  const QuotaShare of_others(room, others_bytes);
  rig.spool->guest_room_bytes = needed_bytes - 1;
  rig.send(std::string(2 * mib, 'a'));
  CHECK((rig.standby->has_waiting_guest() && room.used_bytes() == others_bytes));
  rig.spool->guest_room_bytes = needed_bytes + 4096;
  rig.wait_ms(100);
  CHECK((!rig.standby->has_waiting_guest() && rig.spool->guests.bodies.size() == 2 * mib));
}

TEST_CASE("standby: a large guest behind a blocked one stays out of the second half of the memory") {
  constexpr size_t mib = 1 << 20;
  StandbyRig rig(without_broker, without_confirms);
  Quota& room = rig.session.shared.spoolable_bodies;
  room.set_bytes_max(8 * mib);
  rig.spool->guest_room_bytes = 3 * mib - 1;
  rig.send(std::string(3 * mib, 'a'));
  rig.send(std::string(2 * mib, 'b'));
  rig.wait_ms(100);
  CHECK((rig.standby->has_waiting_guest() && room.used_bytes() < 4 * mib));
}

TEST_CASE("standby: what a lost broker has not answered is answered from memory, once") {
  StandbyRig rig(with_broker);
  rig.declare(declare_queue(1, "known"));
  std::string answers, reopened = "1 open, 1 select";
  SECTION("a channel's settings") {
    rig.relay(joined({bare(2, method::channel_open, 1), bare(2, method::confirm_select, 1), prefetch(2, 5)}));
    answers = "2 method 20.11, 2 select-ok, 2 qos-ok";
    reopened += ", 2 open, 2 select, 2 qos 5";
  }
  SECTION("a known declaration") {
    rig.relay(declare_queue(1, "known"));
    answers = "1 declare-ok";
  }
  SECTION("a close") {
    rig.relay(close(1, 200, "bye"));
    answers = "1 close-ok";
    reopened.clear();
  }
  rig.to_broker();
  // The second broker is lost before it has answered the standby's own requests.
  for (int loss = 0; loss < 2; ++loss) {
    REQUIRE(rig.standby->can_stay());
    rig.standby->lose_broker(true);
    CHECK(rig.to_relay() == std::exchange(answers, {}));
    rig.gain_broker();
    CHECK(rig.to_broker() == reopened);
  }
}

TEST_CASE("standby: a close that a lost broker has not answered waits for the spool") {
  StandbyRig rig(with_broker);
  rig.send_spoolable("a");
  rig.relay(close(1, 200, "bye"));
  REQUIRE(rig.standby->can_stay());
  rig.standby->lose_broker(true);
  CHECK(rig.spool->bodies == "a");
  CHECK(rig.to_relay().empty());
  rig.spool->flush();
  rig.standby->pump();
  CHECK(rig.to_relay() == "1 ack 1, 1 close-ok");
}

TEST_CASE("standby: a link is worth giving up only for a spooling client that would lose nothing") {
  StandbyRig rig(with_broker);
  rig.relay(prefetch(1, 1));
  CHECK(!rig.standby->holds_up_spooling_client());
  rig.broker(bare(1, method::basic_qos_ok));
  rig.send_spoolable("a");
  CHECK((rig.standby->holds_up_spooling_client() && rig.standby->has_kept_all()));
  rig.send("b");
  CHECK(!rig.standby->has_kept_all());
  rig.broker(ack(1, 2, true));
  CHECK(!rig.standby->holds_up_spooling_client());
  SECTION("a request of its own") {
    rig.relay(GENERATE(prefetch(1, 1), close(1, 200, "bye")));
  }
  SECTION("the reopening of its channel") {
    rig.standby->lose_broker(true);
    CHECK(!rig.standby->holds_up_spooling_client());
    rig.gain_broker();
  }
  CHECK(rig.standby->holds_up_spooling_client());
}

TEST_CASE("standby: a declaration from memory is owed with the earlier ones, but no auto-delete queue") {
  StandbyRig rig(with_broker);
  const Buffer binding = topology_on_channel_1(method::queue_bind, {"q", "x", "k"});
  const Buffer brief_binding = topology_on_channel_1(method::queue_bind, {"brief", "x", "k"});
  for (const Buffer& each :
       {topology_on_channel_1(method::exchange_declare, {"x", "direct"}), declare_queue(1, "q"), binding,
        topology_on_channel_1(method::queue_declare, {"brief"}, auto_delete_bit), brief_binding})
    rig.declare(each);
  BrokerMemory& memory = rig.spool->broker_memory();
  rig.standby->lose_broker(true);
  CHECK(names_in(memory.owed("/")).empty());
  rig.relay(joined({binding, brief_binding}));
  CHECK(names_in(memory.owed("/")) == "x, q, x>q");
  CHECK(rig.spool->forwarder_calls == 1);
  rig.gain_broker();
  CHECK(names_in(memory.owed("/")).empty());
}

TEST_CASE("standby: an auto-delete queue is forgotten only when its client ends its last consumer") {
  StandbyRig rig(with_broker);
  rig.declare(topology_on_channel_1(method::queue_declare, {"brief"}, auto_delete_bit));
  rig.declare(topology_on_channel_1(method::queue_bind, {"brief", "x", "k"}));
  rig.declare(declare_queue(1, "q"));
  rig.relay(joined({consume(1, "q", ""), consume(1, "brief", GENERATE("c", ""))}));
  rig.broker(joined({named(1, method::basic_consume_ok, "of q"), named(1, method::basic_consume_ok, "c")}));
  BrokerMemory& memory = rig.spool->broker_memory();
  REQUIRE(memory.require("/", rig.standby->declarations()));
  const std::string all = "brief, x>brief, q";
  std::string left = "q";
  SECTION("by a cancel") {
    rig.relay(cancel(1, "of q"));
    CHECK(names_in(rig.standby->declarations()) == all);
    rig.relay(cancel(1, "c"));
  }
  SECTION("by closing the channel") {
    rig.relay(close(1, 200, "bye"));
  }
  SECTION("on another channel") {
    rig.relay(joined({bare(2, method::channel_open, 1), consume(2, "brief", "c"), close(1, 200, "bye")}));
    CHECK(names_in(rig.standby->declarations()) == all);
    rig.relay(cancel(2, "c"));
  }
  SECTION("not by the broker's cancel or close") {
    rig.broker(GENERATE(cancel(1, "c"), close(1, 406, "timeout")));
    rig.relay(close(1, 200, "bye"));
    left = all;
  }
  SECTION("not by a drain") {
    rig.session.state->phase = rig.session.shared.drain.phase = EndPhase::settling;
    rig.relay(cancel(1, "c"));
    left = all;
  }
  SECTION("not by the client's end") {
    rig.session.state->client_gone = true;
    rig.relay(cancel(1, "c"));
    left = all;
  }
  CHECK(names_in(rig.standby->declarations()) == left);
  CHECK(names_in(memory.required("/")) == left);
}

TEST_CASE("standby: a cancel without a broker forgets no auto-delete queue") {
  StandbyRig rig(with_broker);
  rig.declare(topology_on_channel_1(method::queue_declare, {"brief"}, auto_delete_bit));
  rig.standby->lose_broker(true);
  rig.relay(joined({consume(1, "brief", "c"), cancel(1, "c")}));
  rig.wait_out_connect_timeout();
  CHECK(rig.to_relay() == "1 consume-ok, 1 cancel-ok");
  CHECK(names_in(rig.standby->declarations()) == "brief");
}

TEST_CASE("standby: a publish pauses for up to 500 ms while the backlog is nearly through") {
  StandbyRig rig(with_broker);
  rig.spool->has_backlog = rig.spool->has_short_backlog = true;
  rig.wait_ms(500 - rig.session.now % 500);
  rig.send_spoolable("a");
  rig.wait_ms(499);
  CHECK((rig.spool->bodies.empty() && rig.to_broker().empty()));
  CHECK(rig.standby->wait() == WaitReason::spool_flush);
  SECTION("the lane becomes empty") {
    rig.spool->has_backlog = false;
    rig.standby->pump();
    CHECK(rig.to_broker() == "1 publish x/k, 1 header 1, 1 body a");
  }
  SECTION("it does not: all pauses end together, so that the next one leaves the lane a gap") {
    rig.send_spoolable("b");
    rig.wait_ms(1);
    rig.send_spoolable("c");
    CHECK(rig.spool->bodies == "ab");
  }
  SECTION("the broker goes") {
    rig.standby->lose_broker(true);
    CHECK(rig.spool->bodies == "a");
  }
}

TEST_CASE("standby: no order of closes from its peers breaks an assertion") {
  constexpr unsigned steps = 4;
  for (unsigned order = 0; order < 1u << (2 * steps); ++order) {
    StandbyRig rig(with_broker);
    for (unsigned step = 0; step < steps; ++step) {
      const unsigned what = order >> (2 * step);
      const Buffer frame = (what & 1) != 0 ? close(1, 200, "bye") : bare(1, method::channel_close_ok);
      (what & 2) != 0 ? rig.relay(frame) : rig.broker(frame);
    }
    rig.to_relay();
    CHECK(rig.standby->is_idle());
  }
}

}  // namespace bellhop::test
