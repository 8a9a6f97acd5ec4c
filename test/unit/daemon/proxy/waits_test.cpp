// Each WaitReason is entered and left by a real session, and the session picks the right one of several.
#include <future>
#include <thread>

#include "daemon/base/epoch.h"
#include "daemon/broker/size_limit.h"
#include "daemon/proxy/context/store_order.h"
#include "daemon/proxy/waits/channel_waits.h"
#include "proto/questions.h"
#include "test/unit/daemon/proxy/claims.h"
#include "test/unit/daemon/proxy/session/session_rig.h"
#include "test/unit/daemon/proxy/settle/worker_rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

namespace waits {

using enum WaitReason;
namespace method = proto::method;

const char* const no_fallback = "claim_check: { store: first, threshold: 10B, inline_fallback: 0 }\n";
const char* const with_fallback = "claim_check: { store: first, threshold: 10B, inline_fallback: 1MiB }\n";

WaitReason publish_wait(const Rig& rig) {
  return rig.relay->wait_reason(WaitDirection::publish);
}
WaitReason delivery_wait(const Rig& rig) {
  return rig.relay->wait_reason(WaitDirection::delivery);
}

Buffer large(uint16_t channel = 1) {
  return publish(channel, "", "q", "0123456789");
}
Buffer small(uint16_t channel = 1) {
  return publish(channel, "", "q", "small");
}
// The first frames of a publish whose body is never completed.
Buffer begun(const std::string& exchange, uint64_t body_bytes) {
  Buffer frames;
  proto::put_publish(frames, 1, {exchange, "q"});
  return joined({frames, header_frame(1, body_bytes), body_frame(1, "first bytes")});
}

void finish_upload(Rig& rig, size_t which = 0) {
  rig.first->store(which, "key-" + std::to_string(which));
  rig.turn();
}

void raise_alarm(Rig& rig) {
  rig.broker(named(0, method::connection_blocked, "low on memory"));
}

// A publish whose body frame the test offers itself, since an older message would decide the session's
// reason.
class Offered {
 public:
  Offered(Rig& rig, const Buffer& frames) : rig_(rig), frames_(split(frames)) {
    rig.client_by_frames(joined({frames_[0], frames_[1]}));
  }
  WaitReason wait() const { return rig_.relay->on_client_frame(proto::whole_frame(frames_[2])); }

 private:
  Rig& rig_;
  const std::vector<Buffer> frames_;
};

struct SpoolRig : Rig {
  SpoolRig()
      : Rig("spool: { path: /nowhere }\nclaim_check: { store: first }\n"
            "routes: [{ name: r, match: { exchange: kept }, durability: spool, claim_check: { enabled: false "
            "} }]\n") {
    shared.spool = spool;
    shared.spoolable_bodies.set_bytes_max(uint64_t{8} << 20);
    new_session();
    open_with_confirms();
    broker(method_frame(1, method::channel_open_ok, [](Buffer& out) { put_u32(out, 0); }));
    broker(method_frame(1, method::confirm_select_ok));
  }
  const std::shared_ptr<EmptySpool> spool = std::make_shared<EmptySpool>();
};

// The session's first store needs scratch room, and a test answers its stats.
struct BucketLike : ScriptedStore {
  using ScriptedStore::ScriptedStore;
  bool uploads_need_scratch() const override { return true; }
  void stat_redeemable(const std::string&, std::function<void(ObjectLook)> done) override {
    looked = std::move(done);
  }
  std::function<void(ObjectLook)> looked;
};

std::shared_ptr<BucketLike> use_bucket(Rig& rig) {
  auto bucket = std::make_shared<BucketLike>("first");
  rig.first = bucket;
  rig.use(rig.snapshot_of(rig.config, {rig.first, rig.second}));
  return bucket;
}

// --- the client is not read ---

void wait_for_upload_place() {
  Rig rig(std::string(no_fallback) +
          "limits: { transfers_per_session: 1, small_transfers_per_session: 1 }\n");
  rig.open();
  rig.client(large());
  const Offered second(rig, large());
  CHECK(second.wait() == upload_place);
  finish_upload(rig);
  CHECK(second.wait() == none);
}

void wait_for_scratch_room() {
  Rig rig(no_fallback);
  use_bucket(rig);
  rig.open();
  auto others = ScratchRoom::take(upload_scratch_bytes_max, ScratchRoom::Clock::now());
  REQUIRE(others != nullptr);
  others->set_whole(true);
  rig.client(begun("", 2 * small_payload_bytes_max));
  CHECK(publish_wait(rig) == scratch_room);
  others.reset();
  rig.wait_ms(rule_of(scratch_room).poll_ms);
  CHECK(publish_wait(rig) == arriving);
}

void wait_for_spare_room() {
  Rig rig(with_fallback);
  rig.shared.spare_bodies.set_bytes_max(15);
  rig.open();
  rig.client(large());
  const Offered second(rig, large());
  CHECK(second.wait() == spare_room);
  finish_upload(rig);
  CHECK(second.wait() == none);
}

void wait_for_alarm() {
  Rig rig(no_fallback);
  rig.open();
  raise_alarm(rig);
  rig.client(large());
  CHECK(publish_wait(rig) == alarm);
  CHECK(rig.first->puts.empty());
  rig.broker(method_frame(0, method::connection_unblocked));
  CHECK(publish_wait(rig) == upload);
}

void wait_for_destination() {
  Rig rig(
      "pipelines: { p: { steps: [one] } }\nroutes: [{ name: r, match: { exchange: e }, slip: { pipeline: p } "
      "}]\n");
  rig.open();
  rig.client(publish(1, "e", "k", "first"));
  CHECK(publish_wait(rig) == destination);
  rig.open_private_channel();
  rig.broker(method_frame(Rig::private_id, method::exchange_declare_ok));
  CHECK(publish_wait(rig) == none);
}

void wait_for_write_test() {
  WorkerRig rig("advance: ack");
  rig.put_message("id");
  rig.start_worker();
  rig.state->login_id++;
  Buffer fields;
  put(fields, rig.handed.back().fields());
  rig.client(publish(1, "", WorkerRig::queue, "job", false, "id", fields));
  CHECK(publish_wait(rig) == write_test);
  Buffer answer;
  proto::put_flow_active(answer, method::channel_flow_ok, 1);
  rig.broker(answer);
  CHECK(publish_wait(rig) != write_test);
}

void wait_for_reused_channel() {
  Rig rig;
  rig.open();
  rig.client(close(1, 200, "bye"));
  rig.broker(close(1, 404, "NOT_FOUND"));
  rig.client(method_frame(1, method::channel_close_ok));
  rig.open();
  CHECK(publish_wait(rig) == reused_channel);
  rig.broker(method_frame(1, method::channel_close_ok));
  CHECK(publish_wait(rig) == none);
}

void wait_for_memory_budget() {
  Rig rig("claim_check: { store: first, threshold: 4000B, inline_fallback: 0 }\n");
  rig.shared.budget->set_bytes_max(1);
  rig.open();
  rig.client(publish(1, "", "q", std::string(4000, 'x')));
  for (int each = 0; each < 300; ++each) rig.client(publish(1, "", "q", std::string(3900, 'x')));
  CHECK(publish_wait(rig) == memory_budget);
  finish_upload(rig);
  CHECK(publish_wait(rig) == none);
}

void wait_for_broker_socket() {
  Rig rig;
  rig.open();
  rig.set_broker_socket_full(true);
  rig.client(small());
  CHECK(publish_wait(rig) == broker_full);
  rig.set_broker_socket_full(false);
  CHECK(publish_wait(rig) == none);
}

void wait_for_spool_room() {
  SpoolRig rig;
  QuotaShare others(rig.shared.spoolable_bodies, rig.shared.spoolable_bodies.bytes_max());
  rig.client(begun("kept", uint64_t{2} << 20));
  CHECK(publish_wait(rig) == spool_room);
  others = {};
  rig.wait_ms(rule_of(spool_room).poll_ms);
  CHECK(publish_wait(rig) == none);
}

// It has no room until the test gives it some.
struct FullSpool : EmptySpool {
  Result<QuotaShare> reserve_payload(uint64_t bytes) override {
    if (QuotaShare share(room, bytes); share) return share;
    return Error{spool_is_full};
  }
  QuotaShare reserve_message(uint64_t bytes) override { return {room, bytes}; }
  bool expects_room(RoomFor /*kind*/, uint64_t bytes) const override {
    return makes_progress && bytes < 1000;
  }
  Quota room{0};
  bool makes_progress = true;
};

struct FullSpoolRig : Rig {
  explicit FullSpoolRig(const std::string& when = "always") {
    // A route may spool only if its store outlasts bellhop.
    config::Loaded loaded = config::load_text(
        "broker: { url: 'amqp://user:secret@localhost', heartbeat: 0 }\n"
        "stores: { first: { type: filesystem, path: /nowhere/claims } }\n"
        "routes: [{ name: r, durability: spool }]\nspool: { path: /nowhere/spool, when: " +
            when + " }\n" + no_fallback,
        "test");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    config = std::make_shared<const config::Config>(std::move(loaded.config));
    shared.current.set(snapshot_of(config, {first}));
    spool->on_append = [](const EmptySpool::Appended&) {};
    shared.spool = spool;
    shared.local_payloads = second;
    new_session();
    open();
  }
  const std::shared_ptr<FullSpool> spool = std::make_shared<FullSpool>();
};

void wait_for_full_spool() {
  const std::vector<std::function<void(FullSpoolRig&)>> endings{
      [](FullSpoolRig& rig) { rig.spool->room.set_bytes_max(1000); },
      [](FullSpoolRig& rig) { rig.spool->makes_progress = false; },
      [](FullSpoolRig& rig) { rig.shared.drain.is_late = true; }};
  for (const auto& end : endings) {
    for (const Buffer& frames : {small(), large(), publish(1, "", "q", "")}) {
      FullSpoolRig rig;
      rig.client(frames);
      CHECK(publish_wait(rig) == spool_full);
      end(rig);
      rig.wait_ms(rule_of(spool_full).poll_ms);
      CHECK(publish_wait(rig) != spool_full);
      CHECK((rig.spool->room.used_bytes() != 0) == (rig.spool->room.bytes_max() != 0));
    }
  }
  for (const Buffer& frames : {small(2), large(2)}) {
    FullSpoolRig outage("outage"), confirming;
    outage.open(2);
    confirming.open_with_confirms(2);
    CHECK(Offered(outage, frames).wait() == none);
    CHECK(Offered(confirming, frames).wait() == none);
  }
  FullSpoolRig interleaving;
  interleaving.spool->room.set_bytes_max(995);
  interleaving.open(2);
  interleaving.client(begun("", 995));
  CHECK(Offered(interleaving, large(2)).wait() == none);
}

// --- a publish is queued ---

void wait_for_arrival_and_upload() {
  Rig rig(no_fallback);
  rig.open();
  rig.client(half_of(large()));
  CHECK(publish_wait(rig) == arriving);
  rig.client(body_frame(1, "56789"));
  CHECK(publish_wait(rig) == upload);
  finish_upload(rig);
  CHECK(publish_wait(rig) == none);
}

void wait_for_fallback() {
  Rig rig(with_fallback);
  rig.shared.spare_bodies.set_bytes_max(100);
  rig.open();
  rig.client(large());
  const auto fail = rig.first->puts.at(0)->done;
  fail(Error{"down"});
  CHECK(wait_of(rig.channel(), *rig.channel().publishes.front().job) == fallback);
  rig.turn();
  CHECK(publish_wait(rig) == none);
}

void wait_for_size_trial() {
  forget_broker_size_limit();
  Rig rig(offloads_ten_bytes);
  rig.shared.spare_bodies.set_bytes_max(100);
  rig.shared.meter->store(0).bypass(1);
  rig.open();
  rig.client(large());
  const auto fail = rig.first->puts.at(0)->done;
  fail(Error{"down"});
  rig.turn();
  CHECK(publish_wait(rig) == size_trial);
  rig.wait_ms(stalled_after_ms);
  CHECK(publish_wait(rig) == none);
}

void wait_for_renewal() {
  WorkerRig rig("", "payload: read");
  const auto bucket = use_bucket(rig);
  rig.put_message("id", as_text(claim_of(key_a)));
  rig.start_worker();
  rig.first->give("payload");
  rig.serve();
  rig.hop(1, "");
  CHECK(publish_wait(rig) == renewal);
  bucket->looked({ObjectLook::Kind::present, "", 7, epoch_ms() / 1000});
  rig.serve();
  CHECK(publish_wait(rig) == none);
  CHECK(rig.results.size() == 1);
}

void wait_for_scratch_file() {
  Rig rig;
  std::promise<void> disk;
  rig.shared.spill.thread.run(nullptr, Work::write,
                              [is_free = disk.get_future().share()] { is_free.wait(); });
  rig.open_with_consumer("q");
  rig.shared.held_for_clients += uint64_t{24} << 20;
  rig.broker(joined({claim(1, key_a), deliver(1, "c", 2, std::string(4080, 'x'))}));
  rig.first->give("payload");
  rig.turn();
  CHECK(delivery_wait(rig) == scratch_file);
  disk.set_value();
  for (; !rig.channel().deliveries.empty(); std::this_thread::yield()) rig.turn();
  CHECK(delivery_wait(rig) == none);
}

void wait_for_get() {
  Rig rig;
  rig.open();
  rig.client(test::get(1, "q"));
  CHECK(publish_wait(rig) == none);  // no publish waits yet
  rig.client(small());
  CHECK(publish_wait(rig) == WaitReason::get);
  rig.broker(got(1, 1, "body"));
  CHECK(publish_wait(rig) == none);
}

void wait_for_republish_and_settlements() {
  WorkerRig rig("advance: ack");
  rig.put_message("id");
  rig.start_worker();
  rig.holds_confirms = true;
  rig.acknowledge(1);
  rig.pass_ms(100);
  CHECK(publish_wait(rig) == republish);
  rig.close_channel();
  CHECK(rig.channel().publish_wait.reason == settlements);
  rig.release_confirms();
  rig.pass_ms(1000);
  CHECK(publish_wait(rig) == none);
  CHECK_FALSE(rig.is_channel_open);
}

void wait_for_flush() {
  Rig rig(no_fallback);
  rig.open();
  rig.client(joined({large(), consume(1, "q", "c")}));
  const auto fail = rig.first->puts.at(0)->done;
  fail(Error{"down"});
  rig.turn();
  CHECK(rig.channel().publish_wait.reason == WaitReason::flush);
  rig.wait_ms(1000);
  CHECK(rig.channel().publishes.empty());
}

void wait_for_late_publishes() {
  Rig rig(no_fallback);
  rig.open();
  rig.client(large());
  rig.lose_broker();
  CHECK(publish_wait(rig) == late);
  rig.wait_ms(300'000);
  CHECK_FALSE(rig.state->meter.waits(WaitDirection::publish).current());
}

void wait_for_broker_or_spool() {
  SpoolRig rig;
  EmptySpool::Appended appended;
  rig.spool->on_append = [&appended](const EmptySpool::Appended& done) { appended = done; };
  rig.lose_broker();
  rig.client(publish(1, "kept", "q", "small"));
  CHECK(publish_wait(rig) == spool_flush);
  appended({});
  rig.turn();
  CHECK(publish_wait(rig) == none);
  rig.client(small());
  CHECK(publish_wait(rig) == no_broker);
  rig.wait_ms(rig.config->broker.connect_timeout_ms);
  CHECK(publish_wait(rig) == none);
}

void wait_for_confirm() {
  Rig rig;
  rig.open_with_confirms();
  rig.client(small());
  CHECK(publish_wait(rig) == confirm);
  rig.broker(ack(1, 1));
  CHECK(publish_wait(rig) == none);
}

// --- a delivery is held back ---

void wait_for_fetch_and_store() {
  Rig rig;
  rig.open_with_consumer("q");
  rig.broker(claim(1, key_a));
  CHECK(delivery_wait(rig) == fetch);
  is_unavailable(rig);
  CHECK(delivery_wait(rig) == store_away);
  rig.wait_ms(1000);
  rig.first->give("payload");
  rig.turn();
  CHECK(delivery_wait(rig) == none);
}

void wait_for_configuration() {
  Rig rig;
  rig.open_with_consumer("q");
  rig.broker(claim(1, key_a));
  rig.first->say(FetchFailure::Kind::no_identity, "no identity opens it");
  rig.second->say(FetchFailure::Kind::missing, "not here");
  rig.turn();
  CHECK(delivery_wait(rig) == configuration);
  rig.wait_ms(1000);
  rig.first->give("payload");
  rig.turn();
  CHECK(delivery_wait(rig) == none);
}

void wait_for_park() {
  WorkerRig rig("");
  rig.open();
  rig.is_channel_open = true;
  rig.unsettled[1] = {};
  rig.client(test::get(1, "q"));
  rig.broker(got(1, 1, as_text(claim_of(key_a))));
  is_missing(rig);
  CHECK(delivery_wait(rig) == park);
  rig.serve();
  CHECK(delivery_wait(rig) == none);
}

void wait_for_turn() {
  WorkerRig rig("retry: [1s]");
  for (const char* id : {"a", "b", "c"}) rig.put_message(id);
  for (int crash = 0; crash < 2; ++crash) {
    rig.start_worker();
    rig.vanish();
  }
  rig.start_worker();
  CHECK(delivery_wait(rig) == one_at_a_time);
  rig.acknowledge(1);
  CHECK(delivery_wait(rig) == none);
}

void wait_for_credit() {
  Rig rig;
  rig.open_with_consumer("q");
  rig.broker(claim(1, key_a));
  rig.channel().last_tag_with_credit = 0;
  rig.first->give("payload");
  rig.turn();
  CHECK(delivery_wait(rig) == credit);
  rig.channel().last_tag_with_credit = 1;
  rig.turn();
  CHECK(delivery_wait(rig) == none);
}

void wait_for_client_socket() {
  Rig rig;
  rig.open_with_consumer("q");
  rig.set_client_socket_full(true);
  rig.broker(deliver(1, "c", 1, "body"));
  CHECK(delivery_wait(rig) == client_full);
  rig.set_client_socket_full(false);
  CHECK(delivery_wait(rig) == none);
}

void wait_for_content() {
  Rig rig;
  rig.open_with_consumer("q");
  rig.broker(half_of(deliver(1, "c", 1, "0123456789")));
  CHECK(delivery_wait(rig) == content);
  rig.broker(body_frame(1, "56789"));
  CHECK(delivery_wait(rig) == none);
}

void wait_for_copy_room() {
  Rig rig;
  rig.open_with_consumer("q");
  MemoryLease copies(*rig.memory, MemoryUse::copy_index, uint64_t{1} << 30);
  rig.turn();
  CHECK(delivery_wait(rig) == copy_room);
  copies.end();
  rig.wait_ms(rule_of(copy_room).poll_ms);
  CHECK(delivery_wait(rig) == none);
}

void wait_for_delivery_room() {
  Rig rig;
  rig.open_with_consumer("q");
  MemoryLease held(*rig.memory, MemoryUse::delivery, uint64_t{16} << 20);
  rig.turn();
  CHECK(delivery_wait(rig) == delivery_room);
  held.end();
  rig.turn();
  CHECK(delivery_wait(rig) == none);
}

const std::map<WaitReason, void (*)()> stories{
    {upload_place, wait_for_upload_place},
    {scratch_room, wait_for_scratch_room},
    {spare_room, wait_for_spare_room},
    {alarm, wait_for_alarm},
    {destination, wait_for_destination},
    {write_test, wait_for_write_test},
    {reused_channel, wait_for_reused_channel},
    {memory_budget, wait_for_memory_budget},
    {broker_full, wait_for_broker_socket},
    {spool_room, wait_for_spool_room},
    {spool_full, wait_for_full_spool},
    {arriving, wait_for_arrival_and_upload},
    {upload, wait_for_arrival_and_upload},
    {fallback, wait_for_fallback},
    {size_trial, wait_for_size_trial},
    {renewal, wait_for_renewal},
    {scratch_file, wait_for_scratch_file},
    {WaitReason::get, wait_for_get},
    {settlements, wait_for_republish_and_settlements},
    {WaitReason::flush, wait_for_flush},
    {late, wait_for_late_publishes},
    {no_broker, wait_for_broker_or_spool},
    {confirm, wait_for_confirm},
    {republish, wait_for_republish_and_settlements},
    {spool_flush, wait_for_broker_or_spool},
    {fetch, wait_for_fetch_and_store},
    {store_away, wait_for_fetch_and_store},
    {configuration, wait_for_configuration},
    {park, wait_for_park},
    {one_at_a_time, wait_for_turn},
    {credit, wait_for_credit},
    {client_full, wait_for_client_socket},
    {content, wait_for_content},
    {copy_room, wait_for_copy_room},
    {delivery_room, wait_for_delivery_room},
};

uint64_t counted_ms(Rig& rig, WaitDirection direction, WaitCause cause) {
  WaitTimes times{};
  rig.state->meter.waits(direction).add_to(times, rig.now);
  return times.at(static_cast<size_t>(cause));
}

TEST_CASE("each wait is entered and left", "[waits]") {
  const WaitRule& rule = wait_rules.at(GENERATE(range(size_t{1}, wait_rules.size())));
  INFO("the wait that ends when " << rule.ends_when << "; its bound: " << rule.bound);
  REQUIRE(stories.contains(rule.reason));
  stories.at(rule.reason)();
}

TEST_CASE("the oldest publish decides what a session waits for", "[waits]") {
  Rig rig(no_fallback);
  rig.open_with_confirms(1);
  rig.open_with_confirms(2);
  const bool is_upload_older = GENERATE(false, true);
  rig.client(is_upload_older ? large(2) : small(1));
  rig.wait_ms(10);
  rig.client(is_upload_older ? small(1) : large(2));
  CHECK(publish_wait(rig) == (is_upload_older ? upload : confirm));
  raise_alarm(rig);
  CHECK(publish_wait(rig) == alarm);
}

TEST_CASE("a confirm that may stand behind unread deliveries waits for the client", "[waits]") {
  Rig rig;
  rig.open_with_consumer("q");
  rig.open_with_confirms(2);
  rig.client(small(2));
  rig.set_client_socket_full(true);
  for (uint64_t tag = 1; tag <= 100; ++tag) rig.broker(deliver(1, "c", tag, std::string(4000, 'x')));
  CHECK(publish_wait(rig) == client_full);
}

TEST_CASE("an alarm counts only while a publish waits", "[waits]") {
  Rig rig;
  rig.open_with_confirms();
  rig.client(small());
  raise_alarm(rig);
  CHECK(publish_wait(rig) == alarm);
  rig.broker(ack(1, 1));
  CHECK(publish_wait(rig) == none);
}

TEST_CASE("a reply that is uploaded on another channel waits for its store", "[waits]") {
  WorkerRig rig("advance: reply");
  rig.put_message("id");
  rig.start_worker();
  rig.open(2);
  const auto header = proto::decode_content_header(rig.handed.back().header).value();
  Buffer frames;
  proto::put_publish(frames, 2, {"", header.text(proto::reply_to)});
  const std::string body(100'000, 'x');
  put(frames, header_frame(2, body.size()));
  proto::put_body_frames(frames, 2, as_bytes(body), rig.state->frame_bytes_max);
  rig.client(frames);
  CHECK(publish_wait(rig) == upload);
}

TEST_CASE("a session with many channels names the same waits", "[waits]") {
  Rig rig(no_fallback);
  rig.open_with_confirms(100);
  rig.client(small(100));
  CHECK(publish_wait(rig) == confirm);
  rig.broker(ack(100, 1));
  CHECK(publish_wait(rig) == none);
  rig.client(large(100));
  CHECK(publish_wait(rig) == upload);
}

TEST_CASE("a wait counts once while it lasts, and an idle session counts nothing", "[waits]") {
  Rig rig(no_fallback);
  rig.open_with_confirms(1);
  rig.open_with_confirms(2);
  rig.wait_ms(1000);
  rig.client(joined({large(1), large(2)}));
  rig.now += 300;  // without a turn
  CHECK(counted_ms(rig, WaitDirection::publish, WaitCause::store) == 300);
  finish_upload(rig, 0);
  finish_upload(rig, 1);
  rig.wait_ms(20);
  rig.broker(joined({ack(1, 1), ack(2, 1)}));
  rig.wait_ms(1000);
  CHECK(counted_ms(rig, WaitDirection::publish, WaitCause::store) == 300);
  CHECK(counted_ms(rig, WaitDirection::publish, WaitCause::broker) == 20);
  CHECK(counted_ms(rig, WaitDirection::delivery, WaitCause::store) == 0);
  rig.client(large(1));
  rig.wait_ms(50);
  CHECK(counted_ms(rig, WaitDirection::publish, WaitCause::store) == 350);
}

}  // namespace waits

}  // namespace
