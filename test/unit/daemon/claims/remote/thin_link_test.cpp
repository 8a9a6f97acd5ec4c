// Writes on a thin link, without sockets and without a real clock.
#include "test/support/catch.h"
#include "test/unit/daemon/claims/remote/fake_service.h"

using namespace bellhop;

namespace {

struct SizedBody : RequestBody {
  explicit SizedBody(uint64_t size) : bytes(size) {}
  uint64_t size_bytes() const override { return bytes; }
  Result<size_t> read(uint64_t, uint8_t*, size_t count) override { return count; }
  uint64_t bytes;
};

// It has no retries, and has seen a fast store.
struct LinkRig {
  static constexpr uint64_t part_bytes = 5000000;

  LinkRig() {
    for (int i = 0; i < 20; ++i) start(part_bytes);
    while (!network->running.empty()) succeed();
    network->pass(1000);
    network->attempts = 0;
  }
  std::shared_ptr<RemoteCall> start(uint64_t bytes, const void* owner = nullptr) {
    auto call = std::make_shared<RemoteCall>();
    call->owner = owner;
    call->work = Work::write;
    call->is_part = bytes == part_bytes;
    call->is_in_background = is_in_background;
    call->payload_bytes = bytes;
    call->request.body = std::make_shared<SizedBody>(bytes);
    call->done = [this](const RemoteAnswer& answer) { nacks += answer.ok() ? 0 : 1; };
    client.start(call);
    return call;
  }
  // Answers the oldest attempt.
  void succeed() const {
    RemoteAnswer answer;
    answer.status = 200;
    network->running.front()->answer(answer);
  }
  // The running attempts share the rate.
  void carry(uint64_t ms, uint64_t bytes_per_ms, uint32_t queue_ms) const {
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += 100) {
      for (auto* attempt : network->running) {
        attempt->sent_all = false;
        attempt->progress.delivered_bytes += 100 * bytes_per_ms / network->running.size();
        attempt->progress.queue = {1, (empty_round_trip_ms + queue_ms) * 1000, empty_round_trip_ms * 1000};
      }
      network->pass(100);
    }
  }
  void start_parts(size_t count) {
    for (size_t i = 0; i < count; ++i) parts.push_back(start(part_bytes));
  }
  // Six parts, of which one still runs.
  void fill_link() {
    start_parts(6);
    carry(1200, 125, 200);
    REQUIRE(network->running.size() == 1);
  }

  uint32_t empty_round_trip_ms = 100;
  bool is_in_background = false;  // of the calls that start from now on
  size_t nacks = 0;
  std::unique_ptr<S3Dialect> dialect = fake::dialect();
  fake::Network* network = new fake::Network;
  RemoteClient client{
      std::unique_ptr<RemoteTransport>(network), *dialect, std::make_shared<fake::Tokens>(), {}};
  std::vector<std::shared_ptr<RemoteCall>> parts;
};

}  // namespace

TEST_CASE_METHOD(LinkRig, "parts take turns on a thin link, in their order and at no retry", "[remote]") {
  fill_link();
  client.cancel(parts[3]);
  parts.erase(parts.begin() + 3);
  for (const auto& part : parts) {
    carry(39000, 125, 200);
    REQUIRE(network->running.size() == 1);
    CHECK(&network->running.front()->request == &part->request);
    succeed();
  }
  CHECK(network->attempts == 10);
  CHECK(nacks == 0);
}

TEST_CASE_METHOD(LinkRig, "parts run side by side unless the link is both slow and full", "[remote]") {
  const auto [bytes_per_ms, queue_ms] = GENERATE(table<uint64_t, uint32_t>({{125, 40}, {1500, 200}}));
  start_parts(6);
  carry(10000, bytes_per_ms, queue_ms);
  CHECK(network->running.size() == 6);
}

TEST_CASE_METHOD(LinkRig, "parts run side by side again once the link has room", "[remote]") {
  const auto [ms, bytes_per_ms, queue_ms] =
      GENERATE(table<uint64_t, uint64_t, uint32_t>({{1200, 3000, 200}, {8000, 125, 0}}));
  fill_link();
  carry(ms, bytes_per_ms, queue_ms);
  CHECK(network->running.size() == 6);
}

TEST_CASE_METHOD(LinkRig, "other sessions and smaller payloads do not wait for a thin link's parts",
                 "[remote]") {
  fill_link();
  start(part_bytes, this);
  CHECK(network->running.size() == 2);
  for (int i = 0; i < 6; ++i) start(1000000);
  CHECK(network->running.size() == 6);
  for (int i = 0; i < 6; ++i) start(100000);
  CHECK(network->running.size() == 10);
}

TEST_CASE_METHOD(LinkRig, "a photo does not wait for a video on a thin link", "[remote]") {
  start(6000000);
  carry(4000, 250, 200);
  start_parts(2);
  REQUIRE(network->running.size() == 2);  // so the link counts as thin
  const auto photo = start(300000);
  CHECK(&network->running.back()->request == &photo->request);
}

TEST_CASE_METHOD(LinkRig, "four payloads share a thin link, but parts and large background ones go alone",
                 "[remote]") {
  static constexpr uint64_t small_bytes = uint64_t{256} << 10, large_bytes = uint64_t{8} << 20;
  const auto [bytes, in_background, at_once] =
      GENERATE(table<uint64_t, bool, size_t>({{small_bytes, false, 4},
                                              {small_bytes, true, 4},
                                              {small_bytes + 1, false, 4},
                                              {small_bytes + 1, true, 1},
                                              {large_bytes, false, 4},
                                              {large_bytes, true, 1},
                                              {part_bytes, false, 1},
                                              {part_bytes, true, 1}}));
  is_in_background = in_background;
  std::deque<std::shared_ptr<RemoteCall>> burst;
  while (burst.size() < 16) burst.push_back(start(bytes));
  carry(1200, 125, 200);
  for (; !burst.empty(); burst.pop_front()) {
    REQUIRE(network->running.size() == std::min(at_once, burst.size()));
    const auto oldest = std::ranges::find(network->running, &burst.front()->request,
                                          [](const auto* attempt) { return &attempt->request; });
    REQUIRE(oldest != network->running.end());
    client.cancel(burst.front());
  }
  CHECK(nacks == 0);
}

TEST_CASE_METHOD(LinkRig, "a link is presumed thin only until it has been found wide", "[remote]") {
  client.presume_thin_link();
  start_parts(3);
  CHECK(network->running.size() == 1);
  carry(700, 3000, 0);
  CHECK(network->running.size() == 3);
  client.presume_thin_link();
  start_parts(3);
  CHECK(network->running.size() == 6);
}

TEST_CASE_METHOD(LinkRig, "writes do not time out one after the other when a thin link breaks", "[remote]") {
  fill_link();
  network->pass(10000);
  network->running.front()->end_as_stalled();
  CHECK(network->running.size() == 5);
}

TEST_CASE_METHOD(LinkRig, "a write that crawls is repeated early, unless the link is thin", "[remote]") {
  const uint64_t bytes_per_ms = GENERATE(2U, 600U);
  const auto [queue_ms, attempts] = GENERATE(table<uint32_t, size_t>({{0, 2}, {200, 1}}));
  start_parts(1);
  carry(5000, bytes_per_ms, queue_ms);
  CHECK(network->attempts == attempts);
}

TEST_CASE_METHOD(LinkRig, "a crawling write that was sent whole races its repeat", "[remote]") {
  const bool is_repeat_faster = GENERATE(true, false);
  start(part_bytes)->races_repeat = true;
  carry(900, 600, 0);
  network->running.front()->sent_all = true;
  network->running.front()->progress.delivered_bytes += 60000;
  network->pass(100);
  REQUIRE(network->running.size() == 2);
  if (is_repeat_faster) std::swap(network->running.front(), network->running.back());
  succeed();
  CHECK(network->running.empty());
  CHECK(network->attempts == 2);
  CHECK(nacks == 0);
}

TEST_CASE_METHOD(LinkRig, "when every connection crawls, ten writes are repeated once", "[remote]") {
  start_parts(16);
  carry(60000, uint64_t{16} * 50, 0);
  CHECK(network->attempts == 26);
  CHECK(network->running.size() == 16);
}

TEST_CASE_METHOD(LinkRig, "on a thin link a write is repeated early only if no byte has arrived",
                 "[remote]") {
  const auto [delivered_bytes, repeats] = GENERATE(table<uint64_t, size_t>({{0, 1}, {1, 0}}));
  fill_link();
  start(part_bytes, this)->races_repeat = true;
  network->running.back()->progress.delivered_bytes = delivered_bytes;
  network->attempts = 0;
  network->pass(20000);
  CHECK(network->attempts == repeats);
  CHECK(network->running.size() == 2);  // the repeat replaces the first attempt
}

TEST_CASE_METHOD(LinkRig, "a write that has stopped is repeated early, unless the link is thin", "[remote]") {
  const auto [queue_ms, attempts] = GENERATE(table<uint32_t, size_t>({{0, 2}, {200, 1}}));
  start_parts(1);
  carry(2000, 600, queue_ms);
  network->pass(2000);
  CHECK(network->attempts == attempts);
}

TEST_CASE_METHOD(LinkRig, "a path that has become longer during a pause is not taken for full", "[remote]") {
  start_parts(1);
  carry(1200, 125, 0);
  succeed();
  network->pass(40000);
  empty_round_trip_ms = 250;
  start_parts(6);
  carry(3000, 125, 0);
  CHECK(network->running.size() == 6);
}
