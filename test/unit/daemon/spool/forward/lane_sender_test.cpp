#include "daemon/spool/forward/lane_sender.h"

#include <stdexcept>
#include <thread>

#include "daemon/spool/forward/forwarded_message.h"
#include "proto/method.h"
#include "proto/table.h"
#include "test/unit/daemon/spool/spool_folder_fixture.h"

using namespace bellhop;
using namespace bellhop::test;
namespace method = bellhop::proto::method;
using Texts = std::vector<std::string>;

namespace {

constexpr uint16_t publishing = 2;
constexpr uint64_t grace_ms = 30'000;

// Each field is a short string; the flags and an empty table follow.
proto::TopologyMethod declaration(uint32_t number, const Texts& fields) {
  Buffer payload;
  put_u32(payload, number);
  put(payload, Buffer{0, 0});
  for (const std::string& field : fields) put_shortstr(payload, field);
  put_u8(payload, 0);
  put_u32(payload, 0);
  const auto decoded = proto::decode_topology_method(payload);
  if (!decoded) throw std::logic_error("the test's declaration is malformed");
  return *decoded;
}

// A sender on a real lane, and a scripted broker. The broker opens channels and accepts declarations by
// itself; the test answers the publishes.
struct Rig {
  TestFolder folder;
  std::unique_ptr<DiskSpool> spool = folder.open();
  DiskLane& lane = spool->lane("/");
  LaneSender::Lasting lasting;
  SkippedDeclarations skipped;
  Outbox out;
  std::optional<LaneSender> sender;
  uint64_t& now_ms = lasting.now_ms;
  std::set<std::string> missing_exchanges;
  std::string fatal_name;  // the broker does not answer its declaration
  // Publishes by their bodies, and declarations as "[name]".
  Texts seen;
  uint64_t last_tag = 0, hidden_tags = 0;  // of the broker; the tests count from behind the hidden ones

  Rig() {
    reconnect();
    now_ms = 1;
  }

  void reconnect() {
    out.clear();
    sender.emplace(spool->broker_memory(), lane, lasting, skipped, out, 131072);
  }
  void add(const Texts& texts, const std::string& key = "key", bool mandatory = false) {
    std::vector<SpooledPublish> all;
    for (const std::string& text : texts) {
      all.push_back(publish(text));
      all.back().routing_key = key;
      all.back().mandatory = mandatory;
    }
    REQUIRE(append(lane, all));
    sender->look_again();
  }
  // The first message of a kind goes alone. After this, those of add() are of a kind that the broker has
  // taken.
  void send_first() {
    add({"first"});
    REQUIRE(run() == Texts{"first"});
    ack_all();
    hidden_tags = last_tag;
  }
  void owe(const std::string& queue) {
    spool->broker_memory().owe("/", std::vector{declaration(method::queue_declare, {queue})});
  }
  void require(const std::vector<proto::TopologyMethod>& all) {
    DeclarationList list;
    for (const auto& each : all) list.add(each);
    REQUIRE(spool->broker_memory().require("/", list));
  }
  void require_bound_queue(const std::string& type = "direct", const std::string& key = "key") {
    require({declaration(method::exchange_declare, {"orders", type}),
             declaration(method::queue_declare, {"q"}),
             declaration(method::queue_bind, {"q", "orders", key})});
  }

  // Runs until the sender waits for the test, and gives what the broker saw meanwhile.
  Texts run() {
    for (bool is_busy = true; is_busy;) {
      const auto wait_ms = sender->pump(folder.config);
      REQUIRE(wait_ms.ok());
      is_busy = wait_ms.value() == 0 || !out.empty();
      Buffer sent;
      for (; !out.empty(); out.drop_front(out.front().size())) put(sent, out.front());
      each_frame(sent, [this](const proto::Frame& frame) { broker_gets(frame); });
    }
    return std::exchange(seen, {});
  }
  void ack(uint64_t tag, bool multiple = false) {
    Buffer frames;
    proto::put_ack(frames, publishing, hidden_tags + tag, multiple);
    hear(frames);
  }
  void nack(uint64_t tag, bool multiple = false) {
    Buffer frames;
    proto::put_nack(frames, publishing, hidden_tags + tag, multiple, false);
    hear(frames);
  }
  void ack_all() { ack(last_tag - hidden_tags, true); }
  void nack_all() { nack(last_tag - hidden_tags, true); }
  void give_back(uint64_t tag, const std::string& key = "key", const Buffer& header = publish("").header) {
    Buffer frames;
    proto::put_return(frames, publishing, {312, "NO_ROUTE", "orders", key});
    proto::put_frame(frames, proto::frame_header, publishing, header);
    hear(frames);
    ack(tag);
  }
  void close_channel(uint16_t channel, uint16_t code, const std::string& text) {
    Buffer frames;
    proto::put_close(frames, method::channel_close, channel, {code, text, 0, 0});
    hear(frames);
  }

  Texts waiting() { return bodies(*spool, "/"); }
  // Once the disk has what the sender has told it.
  bool is_in_use() {
    REQUIRE(lane.read_waiting(0, 1, 1));
    return lane.counts.is_in_use();
  }
  bool holds(const std::string& key = "key", bool has_confirms = false) {
    SpooledPublish next = publish("next");
    next.routing_key = key;
    REQUIRE(lane.read_waiting(0, 1, 1));
    return lane.holds(next, has_confirms);
  }
  // As an operator does.
  void drop_oldest() {
    SpoolSelection oldest;
    oldest.id = lane.read_waiting(0, 1, 1).value().at(0).id;
    REQUIRE(SpoolAdmin(*spool).drop(oldest).value() == 1);
  }
  void let_all_grow_too_old() {
    for (const uint64_t began_ms = lane.now_ms(); lane.now_ms() == began_ms;) std::this_thread::yield();
    REQUIRE(lane.set_aside_older(0));
  }
  // For a missing exchange, about which each retry asks first.
  void pass_until_set_aside() {
    for (const uint64_t pause_ms : {RefusedLines::tried_for_ms, uint64_t{200}}) {
      now_ms += pause_ms;
      CHECK(run().empty());
    }
  }
  Texts reasons() {
    SpoolSelection set_aside;
    set_aside.is_set_aside = true;
    const auto listed = SpoolAdmin(*spool).list(set_aside, 0, 10);
    Texts all;
    for (const SpoolEntry& entry : listed.value()) all.push_back(entry.reason);
    return all;
  }

  static void each_frame(Bytes rest, const std::function<void(const proto::Frame&)>& take) {
    while (!rest.empty()) {
      const proto::Frame frame = proto::split_frame(rest, 1 << 20).frame;
      REQUIRE_FALSE(frame.raw.empty());
      rest = rest.subspan(frame.raw.size());
      take(frame);
    }
  }
  void hear(const Buffer& frames) {
    each_frame(frames, [this](const proto::Frame& frame) { REQUIRE(sender->on_frame(frame)); });
    sender->remove_confirmed();
  }
  void broker_gets(const proto::Frame& frame) {
    if (frame.type == proto::frame_body) seen.emplace_back(as_text(frame.payload));
    if (frame.type != proto::frame_method) return;
    const uint32_t number = proto::method_number(frame.payload);
    Buffer answer;
    if (number == method::basic_publish) {
      REQUIRE(proto::decode_publish(frame.payload).value().mandatory);
      ++last_tag;
    }
    if (number == method::channel_open && frame.channel == publishing) last_tag = hidden_tags = 0;
    if (number == method::channel_open)
      proto::put_empty_method(answer, method::channel_open_ok, frame.channel, 4);
    if (number == method::confirm_select)
      proto::put_empty_method(answer, method::confirm_select_ok, frame.channel);
    if (const auto asked = proto::decode_topology_method(frame.payload)) {
      if (frame.channel == RequiredDeclarations::channel)
        seen.push_back("[" + (asked->source.empty() ? "" : asked->source + ">") + asked->name + "]");
      if (asked->name == fatal_name) return;
      if (missing_exchanges.contains(asked->name)) return close_channel(frame.channel, 404, "NOT_FOUND");
      proto::put_declaration_ok(answer, frame.channel, *asked);
    }
    hear(answer);
  }
};

Texts after_declarations(const Texts& publishes) {
  Texts all{"[orders]", "[q]", "[orders>q]"};
  all.insert(all.end(), publishes.begin(), publishes.end());
  return all;
}

}  // namespace

TEST_CASE("the forwarder sends in order and removes only what is confirmed", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.add({"a", "b", "c", "d"});
  CHECK(rig.run() == Texts{"a", "b", "c", "d"});
  CHECK(rig.waiting() == Texts{"a", "b", "c", "d"});
  rig.ack(3);
  CHECK(rig.waiting() == Texts{"a", "b", "d"});
  rig.ack(2, true);
  CHECK(rig.waiting() == Texts{"d"});
  CHECK_FALSE(rig.sender->is_settled());
  rig.ack(4);
  CHECK(rig.run().empty());
  CHECK(rig.waiting().empty());
  CHECK(rig.sender->is_done());
}

TEST_CASE("the forwarder keeps at most 256 messages unconfirmed", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  Texts all;
  for (int i = 0; i < 300; ++i) all.push_back(std::to_string(i));
  rig.add(all);
  CHECK(rig.run() == Texts(all.begin(), all.begin() + 256));
  rig.ack(2, true);
  CHECK(rig.run() == Texts{"256", "257"});
}

TEST_CASE("a new connection resends what the lost one left unconfirmed", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.require_bound_queue();
  rig.add({"a", "b", "c"});
  CHECK(rig.run() == after_declarations({"a", "b", "c"}));
  rig.ack(2);
  rig.reconnect();
  CHECK(rig.run() == after_declarations({"a"}));
  rig.ack(1);
  CHECK(rig.run() == Texts{"c"});
}

TEST_CASE("a nacked message is overtaken, retried, and set aside after five minutes", "[spool][forwarder]") {
  Rig rig;
  rig.add({"a"});
  CHECK(rig.run() == Texts{"a"});
  rig.nack(1);
  rig.add({"b"});
  CHECK(rig.run() == Texts{"b"});
  rig.ack(2);
  rig.now_ms += 1000;
  CHECK(rig.run() == Texts{"a"});
  SECTION("the broker takes it") {
    rig.ack(3);
    CHECK(rig.reasons().empty());
  }
  SECTION("the broker never does") {
    rig.nack(3);
    rig.now_ms += 1999;
    CHECK(rig.run().empty());
    rig.now_ms += RefusedLines::tried_for_ms;
    CHECK(rig.run() == Texts{"a"});
    rig.nack(4);
    CHECK(rig.reasons() == Texts{"the broker refused it (basic.nack)"});
  }
  CHECK(rig.waiting().empty());
}

TEST_CASE("a returned mandatory message is set aside in the end, never dropped", "[spool][forwarder]") {
  Rig rig;
  rig.add({"a"}, "key", true);
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(1);
  CHECK(rig.run().empty());
  CHECK(rig.sender->take_missed_queue());
  CHECK(rig.waiting() == Texts{"a"});
  rig.now_ms += RefusedLines::tried_for_ms;
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(2);
  CHECK(rig.reasons() == Texts{"312 NO_ROUTE"});
}

TEST_CASE("a return repeats the publisher's declarations before the message is resent",
          "[spool][forwarder]") {
  Rig rig;
  rig.require_bound_queue();
  rig.add({"a"});
  CHECK(rig.run() == after_declarations({"a"}));
  rig.give_back(1);
  CHECK(rig.run() == after_declarations({"a"}));
  CHECK(rig.waiting() == Texts{"a"});
  SECTION("its queue is back") {
    rig.ack(2);
  }
  SECTION("no queue wants it") {
    rig.give_back(2);
    rig.now_ms = grace_ms;
    CHECK(rig.run() == Texts{"a"});
    rig.give_back(3);
    CHECK(rig.run() == after_declarations({"a"}));  // the queue may have gone again during the grace
    rig.give_back(4);
  }
  CHECK(rig.run().empty());
  CHECK(rig.waiting().empty());
  CHECK(rig.reasons().empty());
}

TEST_CASE("a returned message is resent only when all behind it are answered", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.require_bound_queue();
  const auto with_id = [](const std::string& body, const std::string& id) {
    SpooledPublish message = publish(body);
    store_u16(message.header.data() + 12, 0x0080);  // the flag of the message id
    put_shortstr(message.header, id);
    return message;
  };
  REQUIRE(append(rig.lane, {with_id("a", "1"), with_id("b", "2")}));
  rig.sender->look_again();
  CHECK(rig.run() == after_declarations({"a", "b"}));
  rig.give_back(1, "key", with_id("", "1").header);
  rig.add({"c"});
  CHECK(rig.run().empty());
  rig.give_back(2, "key", with_id("", "2").header);
  CHECK(rig.run() == after_declarations({"a", "b", "c"}));
}

TEST_CASE("a missing exchange holds up only its own messages", "[spool][forwarder]") {
  Rig rig;
  rig.folder.config.is_always = GENERATE(false, true);
  rig.missing_exchanges = {"late"};
  REQUIRE(append(rig.lane, {publish("a", "late"), publish("b"), publish("c", "late")}));
  CHECK(rig.run() == Texts{"b"});
  rig.ack_all();
  SECTION("whose cause stays known while others go on") {
    REQUIRE_FALSE(rig.is_in_use());
    rig.lane.counts.note_progress(rig.lane.now_ms() + 1);
    CHECK(rig.lane.counts.obstacle() == "404 NOT_FOUND");
  }
  SECTION("which follow in their order") {
    rig.missing_exchanges.clear();
    for (const uint64_t pause_ms : {1000U, 200U}) {
      CHECK(rig.run().empty());
      rig.now_ms += pause_ms;
    }
    CHECK(rig.run() == Texts{"a"});
    rig.ack_all();
    CHECK(rig.run() == Texts{"c"});
  }
  SECTION("which are set aside after five minutes") {
    rig.pass_until_set_aside();
    CHECK(rig.reasons() == Texts(2, "404 NOT_FOUND"));
  }
}

TEST_CASE("the messages behind a forbidden one are not sent singly", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.add({"a", "b", "c"}, "forbidden");
  rig.add({"d", "e"});
  CHECK(rig.run() == Texts{"a", "b", "c", "d", "e"});
  const std::string text = "ACCESS_REFUSED - write access to topic 'forbidden' in exchange 'orders'";
  rig.close_channel(publishing, 403, text);
  CHECK(rig.run() == Texts{"a"});
  rig.close_channel(publishing, 403, text);
  CHECK(rig.run() == Texts{"d", "e"});
  rig.ack_all();
  rig.now_ms += 1000;
  CHECK(rig.run() == Texts{"a"});
  rig.ack_all();
  CHECK(rig.run() == Texts{"b", "c"});
}

TEST_CASE("messages behind one that is too large for its queue are not set aside with it",
          "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.add({"too large", "b", "c", "d"});
  REQUIRE(rig.run().size() == 4);
  rig.nack_all();
  rig.now_ms += RefusedLines::tried_for_ms;
  CHECK(rig.run() == Texts{"too large"});
  rig.nack_all();
  CHECK(rig.run() == Texts{"b"});
  SECTION("they arrive") {
    rig.ack_all();
    CHECK(rig.run() == Texts{"c", "d"});
    CHECK(rig.reasons().size() == 1);
  }
  SECTION("unless the queue refuses one as small as they are") {
    rig.nack_all();
    CHECK(rig.run().empty());
    CHECK(rig.reasons().size() == 4);
  }
}

TEST_CASE("retries leave new messages half of the window, and a turn", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  for (int key = 0; key < 200; ++key) rig.add({"old"}, std::to_string(key));
  REQUIRE(rig.run().size() == 200);
  rig.nack_all();
  rig.run();
  rig.now_ms += 1000;
  rig.add(Texts(200, "new"));
  const Texts sent = rig.run();
  CHECK(std::ranges::count(sent, "old") == 128);
  CHECK(std::ranges::count(sent, "new") == 128);
  rig.nack_all();
  CHECK(rig.run().at(0) == "new");
}

TEST_CASE("a channel close is blamed on the message that causes it alone", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.add({"a", "bad", "c"});
  CHECK(rig.run() == Texts{"a", "bad", "c"});
  rig.close_channel(publishing, 406, "too large");
  CHECK(rig.run() == Texts{"a"});
  rig.ack(1);
  CHECK(rig.run() == Texts{"bad"});
  rig.close_channel(publishing, 406, "too large");
  CHECK(rig.run() == Texts{"c"});
  CHECK(rig.reasons() == Texts{"406 too large"});
}

TEST_CASE("a message that closes the connection three times alone is set aside", "[spool][forwarder]") {
  Rig rig;
  const auto close_connection = [&rig] {
    rig.sender->on_hard_error("541 INTERNAL_ERROR");
    rig.reconnect();
  };
  rig.send_first();
  rig.add({"a", "poison", "c"});
  CHECK(rig.run() == Texts{"a", "poison", "c"});
  close_connection();
  CHECK(rig.run() == Texts{"a"});
  rig.ack(1);
  for (int attempt = 0; attempt < 3; ++attempt) {
    CHECK(rig.reasons().empty());
    CHECK(rig.run() == Texts{"poison"});
    close_connection();
  }
  CHECK(rig.reasons() == Texts{"541 INTERNAL_ERROR"});
  CHECK(rig.run() == Texts{"c"});
}

TEST_CASE("a declaration that closes the connection is skipped on the next one", "[spool][forwarder]") {
  Rig rig;
  rig.require({declaration(method::exchange_declare, {"plugin", "x-gone"})});
  rig.require_bound_queue();
  rig.fatal_name = "plugin";
  rig.add({"a"});
  CHECK(rig.run() == Texts{"[plugin]"});
  rig.sender->on_hard_error("503 COMMAND_INVALID");
  rig.reconnect();
  CHECK(rig.run() == after_declarations({"a"}));
}

TEST_CASE("an event that no declared binding can match repeats no declarations", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.require_bound_queue(GENERATE("direct", "topic"));
  rig.add({"a", "b"}, "unwanted");
  rig.add({"c"});
  CHECK(rig.run() == after_declarations({"a", "b", "c"}));
  rig.give_back(1, "unwanted");
  rig.give_back(2, "unwanted");
  rig.ack(3);
  CHECK(rig.run().empty());
}

TEST_CASE("the return of a message that a declared binding may match repeats the declarations",
          "[spool][forwarder]") {
  Rig rig;
  SpooledPublish message = publish("a");
  SECTION("by a wildcard") {
    rig.require_bound_queue("topic", "*");
  }
  SECTION("by an empty key") {
    rig.require_bound_queue("direct", "");
    message.routing_key.clear();
  }
  SECTION("whatever its key") {
    rig.require_bound_queue(GENERATE("fanout", "headers", "x-random"), "other");
  }
  SECTION("at an alternate exchange") {
    rig.require_bound_queue("direct", "other");
    rig.require({declaration(method::queue_bind, {"q", "amq.direct", "key"})});
  }
  SECTION("because the broker refuses the exchange's type") {
    rig.require_bound_queue("direct", "other");
    rig.skipped.emplace(as_text(declaration(method::exchange_declare, {"orders", "direct"}).payload));
  }
  SECTION("by a header") {
    rig.require_bound_queue("direct", "other");
    Buffer fields;
    proto::put_field(fields, GENERATE("CC", "BCC"), "other");
    message.header[12] = 0x20;  // the flag of the headers
    put_longstr(message.header, as_text(fields));
  }
  REQUIRE(append(rig.lane, {message}));
  const Texts seen = rig.run();
  REQUIRE(seen.size() >= 3);
  CHECK(seen.back() == "a");
  rig.give_back(1, message.routing_key);
  CHECK(rig.run() == seen);
}

TEST_CASE("a refused message holds its own address for the grace, and no other", "[spool][forwarder]") {
  Rig rig;
  rig.add({"a"}, "key", true);
  CHECK(rig.run() == Texts{"a"});
  CHECK(rig.is_in_use());
  const bool is_nacked = GENERATE(false, true);
  is_nacked ? rig.nack(1) : rig.give_back(1);
  CHECK(rig.run().empty());
  CHECK((rig.holds() && !rig.holds("other")));
  CHECK(rig.holds("key", true) == !is_nacked);
  CHECK_FALSE(rig.sender->is_catching_up());
  rig.now_ms = grace_ms + 1;
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(2);
  rig.hidden_tags = 1;
  CHECK_FALSE(rig.holds());
  CHECK_FALSE(rig.lane.counts.is_empty());
  CHECK_FALSE(rig.sender->is_done());

  rig.add({"b"});
  CHECK(rig.is_in_use());
  CHECK(rig.run() == Texts{"b"});
  rig.ack(2);
  CHECK_FALSE(rig.is_in_use());
  SECTION("nor does its next attempt") {
    rig.now_ms += 2000;
    CHECK(rig.run() == Texts{"a"});
    CHECK_FALSE(rig.is_in_use());
    rig.ack(3);
    rig.add({"c"});
    CHECK(rig.is_in_use());
  }
  SECTION("the next connection begins with it") {
    rig.reconnect();
    CHECK(rig.is_in_use());
  }
}

TEST_CASE("an overtaken message that goes behind the forwarder's back hides no other", "[spool][forwarder]") {
  Rig rig;
  rig.now_ms = grace_ms;
  rig.add({"a"}, "key", true);
  CHECK(rig.run() == Texts{"a"});
  GENERATE(false, true) ? rig.nack(1) : rig.give_back(1);
  CHECK(rig.run().empty());
  REQUIRE_FALSE(rig.is_in_use());
  GENERATE(false, true) ? rig.drop_oldest() : rig.let_all_grow_too_old();

  rig.add({"b"}, "other");
  CHECK(rig.is_in_use());
  CHECK(rig.run() == Texts{"b"});
  CHECK(rig.is_in_use());
  rig.nack(2);
  CHECK_FALSE(rig.is_in_use());
  rig.now_ms += 1000;
  CHECK(rig.run() == Texts{"b"});
}

TEST_CASE("publishes that follow a line do not put the lane in use", "[spool][forwarder]") {
  Rig rig;
  rig.add({"a"});
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(1);
  CHECK(rig.run().empty());
  rig.now_ms += 1000;
  CHECK(rig.run() == Texts{"a"});
  rig.add({"b"});
  REQUIRE((rig.holds() && !rig.is_in_use()));
  SECTION("until that line ends") {
    rig.ack(2);
  }
  SECTION("until another publish enters the lane") {
    rig.add({"c"}, "other");
    rig.add({"d"});
  }
  SECTION("until somebody drops a message") {
    rig.drop_oldest();
  }
  SECTION("until the connection ends") {
    rig.sender.reset();
  }
  CHECK(rig.is_in_use());
}

TEST_CASE("a line holds no publish beyond half of the room that guests leave", "[spool][forwarder]") {
  Rig rig;
  rig.add({"a"});
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(1);
  CHECK(rig.run().empty());
  Quota bytes(100);
  const auto [guest_bytes, held_bytes] = GENERATE(std::pair(0U, 50U), std::pair(50U, 25U));
  bytes.take_anyway(guest_bytes + held_bytes - 1);
  CHECK(rig.lane.counts.holds(publish("b"), false, bytes, guest_bytes));
  bytes.take_anyway(1);
  CHECK_FALSE(rig.lane.counts.holds(publish("b"), false, bytes, guest_bytes));
}

TEST_CASE("returned plain messages wait for their queue, and later ones behind them", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  rig.add({"a", "b"});
  CHECK(rig.run() == Texts{"a", "b"});
  for (uint64_t tag = 1; tag <= 2; ++tag) rig.give_back(tag);
  rig.add({"c"});
  CHECK(rig.run().empty());
  CHECK(rig.waiting() == Texts{"a", "b", "c"});
  CHECK(rig.lane.counts.stuck() == 0);  // a stop must wait, because the queue may be there for "c"
  rig.now_ms += 1000;
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(3);
  rig.hidden_tags++;
  CHECK(rig.lane.counts.stuck() == 3);
  CHECK((rig.holds() && !rig.is_in_use()));
  CHECK_FALSE(rig.sender->is_catching_up());
  CHECK_FALSE(rig.sender->is_done());
  CHECK_FALSE(rig.sender->take_missed_queue());

  uint64_t discarded_count = 0;
  SECTION("the others follow in their order when the first gets through") {
    rig.now_ms = GENERATE(uint64_t{3001}, uint64_t{grace_ms});
    CHECK(rig.run() == Texts{"a"});
    rig.ack_all();
    CHECK(rig.lane.counts.stuck() == 0);
    CHECK(rig.run() == Texts{"b", "c"});
    CHECK((rig.is_in_use() && rig.sender->is_catching_up()));
    rig.ack_all();
  }
  SECTION("after the grace each gets one attempt, and is discarded and counted if it comes back") {
    rig.now_ms = grace_ms;
    CHECK(rig.run() == Texts{"a"});
    rig.give_back(3);
    CHECK(rig.run() == Texts{"b", "c"});
    rig.give_back(4);
    rig.ack(5);
    discarded_count = 2;
  }
  SECTION("the next one is tried when an operator drops the first") {
    rig.drop_oldest();
    CHECK(rig.run() == Texts{"b"});
    rig.give_back(3);
    CHECK(rig.lane.counts.stuck() == 2);
    rig.now_ms = grace_ms;
    CHECK(rig.run() == Texts{"b"});
    rig.ack_all();
    CHECK(rig.run() == Texts{"c"});
    rig.ack_all();
  }
  SECTION("the others follow when a full queue nacks the first") {
    rig.now_ms += 2000;
    CHECK(rig.run() == Texts{"a"});
    rig.nack_all();
    CHECK(rig.run() == Texts{"b", "c"});
    rig.ack_all();
    rig.now_ms += 1000;
    CHECK(rig.run() == Texts{"a"});
    rig.ack_all();
  }
  SECTION("the next connection tries the first at once") {
    rig.reconnect();
    CHECK(rig.lane.counts.stuck() == 0);
    CHECK(rig.run() == Texts{"a"});
    rig.ack_all();
    CHECK(rig.run() == Texts{"b", "c"});
    rig.ack_all();
  }
  CHECK(rig.run().empty());
  CHECK(rig.waiting().empty());
  CHECK(rig.reasons().empty());
  CHECK(rig.sender->is_done());
  CHECK(rig.lane.counts.stuck() == 0);
  CHECK(rig.spool->state().discarded == discarded_count);
}

TEST_CASE("a return counts for the plain message that has its headers", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  // A headers exchange routes only the first of them.
  std::vector<SpooledPublish> twins{publish("a"), publish("b")};
  for (SpooledPublish& each : twins) {
    Buffer fields;
    proto::put_field(fields, "kind", as_text(each.body));
    store_u16(each.header.data() + 12, 0x2000);  // the flag of the headers
    put_longstr(each.header, as_text(fields));
  }
  REQUIRE(append(rig.lane, twins));
  rig.sender->look_again();
  CHECK(rig.run() == Texts{"a", "b"});
  Buffer sent;
  REQUIRE(put_forwarded(sent, publishing, rig.lane.read_waiting(0, 2, 1000).value().at(1), 4096));
  const Bytes sent_header = proto::header_in(sent);
  Buffer returned(sent_header.begin(), sent_header.end());
  SECTION("as they were sent") {}
  SECTION("and one of the broker's") {
    Buffer fields;
    proto::put_field(fields, "a-timestamp", int64_t{1});
    put(fields, proto::decode_content_header(sent_header).value().header_fields());
    returned.resize(14);  // up to the flags
    put_longstr(returned, as_text(fields));
  }
  store_u64(returned.data() + 4, 0);  // the rig returns no body
  rig.give_back(2, "key", returned);
  rig.ack(1);
  rig.run();
  CHECK(rig.waiting() == Texts{"b"});
}

TEST_CASE("after the grace a returned plain message is discarded at once, and counted",
          "[spool][forwarder]") {
  Rig rig;
  rig.now_ms = grace_ms;
  rig.add({"a"});
  CHECK(rig.run() == Texts{"a"});
  rig.give_back(1);
  CHECK(rig.run().empty());
  rig.sender->remove_confirmed();
  CHECK(rig.waiting().empty());
  CHECK(rig.spool->state().discarded == 1);
}

TEST_CASE("a message that the broker may refuse has no neighbours under way", "[spool][forwarder]") {
  Rig rig;
  rig.send_first();
  SpooledPublish doubtful = publish("b");
  const auto set_property = [&doubtful](uint16_t flag, std::string_view text) {
    store_u16(doubtful.header.data() + 12, flag);
    put_shortstr(doubtful.header, text);
  };
  SECTION("a new exchange") {
    doubtful.exchange = "other";
  }
  SECTION("a new user id") {
    set_property(0x0010, "somebody");
  }
  SECTION("an invalid expiration") {
    set_property(0x0100, "soon");
  }
  SECTION("the largest body so far") {
    doubtful = publish(std::string((64 << 10) + 1, 'b'));
  }
  REQUIRE(append(rig.lane, {publish("a"), doubtful, publish("c"), publish("d")}));
  rig.sender->look_again();
  CHECK(rig.run() == Texts{"a"});
  rig.ack(1);
  CHECK(rig.run().size() == 1);
  rig.close_channel(publishing, 406, "refused");
  CHECK(rig.run() == Texts{"c", "d"});
  CHECK(rig.reasons() == Texts{"406 refused"});
}

TEST_CASE("a limit of channels is blamed on no message and no declaration", "[spool][forwarder]") {
  Rig rig;
  const bool is_at_declaration = GENERATE(false, true);
  if (is_at_declaration) rig.require({declaration(method::queue_declare, {rig.fatal_name = "q"})});
  rig.add({"a"});
  for (int attempt = 0; attempt < 6; ++attempt) {
    CHECK(rig.run() == Texts{is_at_declaration ? "[q]" : "a"});
    rig.sender->on_hard_error(
        "530 NOT_ALLOWED - number of channels opened (2) has reached the negotiated channel_max (2)");
    rig.reconnect();
  }
  CHECK(rig.reasons().empty());
}

TEST_CASE("the forwarder makes an owed declaration once", "[spool][forwarder]") {
  Rig rig;
  rig.owe("owed");
  SECTION("although no message waits") {
    CHECK(rig.run() == Texts{"[owed]"});
    CHECK(rig.sender->is_done());
  }
  SECTION("behind the required ones, and before the messages") {
    rig.require_bound_queue();
    rig.add({"a"});
    CHECK(rig.run() == after_declarations({"[owed]", "a"}));
  }
  SECTION("behind those that guests require, whose own forwarder may come later") {
    rig.require_bound_queue();
    REQUIRE(append(rig.spool->guest_lane("/"), {publish("guest")}));
    CHECK(rig.run() == after_declarations({"[owed]"}));
  }
  SECTION("at the next connection, if this one ends before the answer") {
    rig.fatal_name = "owed";
    CHECK(rig.run() == Texts{"[owed]"});
    CHECK_FALSE(rig.sender->is_done());
    rig.fatal_name.clear();
    rig.reconnect();
    CHECK(rig.run() == Texts{"[owed]"});
  }
  SECTION("even if the broker refuses it") {
    rig.missing_exchanges = {"owed"};
    CHECK(rig.run() == Texts{"[owed]"});
  }
  CHECK_FALSE(rig.spool->broker_memory().owes("/"));
  CHECK(rig.run().empty());
}
