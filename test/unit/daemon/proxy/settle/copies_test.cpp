// Copies of deliveries: in memory, in scratch files, and without room.
#include <cstdlib>
#include <thread>

#include "test/unit/daemon/proxy/rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

struct CopiesRig : Rig {
  CopiesRig() : Rig("queues: [{ match: q, payload: read }]\n") {}

  CopyPlace keep(const std::string& body) {
    CopyDraft draft;
    const Buffer header = header_frame(1, body.size(), "id");
    copies.begin(draft, Attempt({"q", "orders", "key", proto::whole_frame(header).payload, 3, "busy"},
                                std::min(body.size(), Copies::part_bytes)));
    for (size_t at = 0; at < body.size(); at += 100'000)
      copies.append(draft, as_bytes(body).subspan(at, std::min<size_t>(100'000, body.size() - at)));
    return copies.finish(draft);
  }
  template <typename Condition>
  void run_until(Condition is_met) {
    for (const auto end = std::chrono::steady_clock::now() + std::chrono::minutes(2); !is_met();
         std::this_thread::yield()) {
      if (!tasks->run() && std::chrono::steady_clock::now() > end) FAIL("the scratch thread does not answer");
    }
  }
  SharedAttempt load(const CopyPlace& place) {
    std::optional<Result<SharedAttempt>> loaded;
    copies.load(place, [&loaded](Result<SharedAttempt> original) { loaded = std::move(original); });
    run_until([&loaded] { return loaded.has_value(); });
    return std::move(loaded.value().value());
  }

  Channels no_channels{*memory, state->meter};
  Copies copies{{*state, host(), *memory, no_channels, tasks}};
};

// While it lives, no scratch file can be made.
class NoScratch {
 public:
  NoScratch() {
    if (const char* const former = std::getenv("TMPDIR")) former_ = former;
    setenv("TMPDIR", "/dev/null/none", 1);
  }
  ~NoScratch() { former_.empty() ? unsetenv("TMPDIR") : setenv("TMPDIR", former_.c_str(), 1); }
  NoScratch(const NoScratch&) = delete;
  NoScratch& operator=(const NoScratch&) = delete;

 private:
  std::string former_;
};

std::string numbered_body(size_t number, size_t size_bytes) {
  std::string body = std::to_string(number);
  body.resize(size_bytes, static_cast<char>('a' + number % 26));
  return body;
}

}  // namespace

TEST_CASE("a copy comes back with its attempt, and frees its memory", "[retry]") {
  CopiesRig rig;
  const std::string body = numbered_body(1, GENERATE(0U, 1U, 700'000U));
  CopyPlace place = rig.keep(body);
  {
    const SharedAttempt original = rig.load(place);
    const Attempt& attempt = *original;
    CHECK(as_text(attempt.body()) == body);
    CHECK(attempt.header.text(proto::message_id) == "id");
    CHECK(std::tie(attempt.exchange, attempt.number, attempt.last_reason) == std::tuple("orders", 3, "busy"));
    CHECK((rig.load(place) == original) == (body.size() <= 1));
  }
  place = {};
  CHECK(rig.memory->copy_bytes() + rig.memory->copy_index_bytes() == 0);
}

TEST_CASE("copies beyond memory go to scratch files, and stay in memory if those fail", "[retry]") {
  const bool has_scratch = GENERATE(true, false);
  const size_t size_bytes = GENERATE(10'000U, 600'000U);
  std::optional<NoScratch> none;
  if (!has_scratch) none.emplace();
  CopiesRig rig;
  std::vector<CopyPlace> places;
  while (places.size() * size_bytes < size_t{20} << 20) {
    places.push_back(rig.keep(numbered_body(places.size(), size_bytes)));
    rig.run_until([&rig] { return !rig.copies.is_writing(); });
  }
  CHECK(rig.copies.is_full() == !has_scratch);
  CHECK((rig.memory->copy_bytes() < size_t{8} << 20) == has_scratch);
  for (size_t number = 0; number < places.size(); number += 7)
    CHECK((as_text(rig.load(places[number])->body()) == numbered_body(number, size_bytes)));
}

TEST_CASE("no header lifts the bound on copies", "[retry]") {
  Rig rig("queues: [{ match: q, payload: read }]\n");
  rig.open_with_consumer("q");
  rig.shared.copies.index_bytes += uint64_t{1} << 30;  // other sessions have taken all room
  const bool looks_like_stream = GENERATE(false, true);
  Buffer fields;
  proto::put_field(fields, looks_like_stream ? "x-stream-offset" : "note", "x-stream-offset");
  for (uint64_t tag = 1; tag < 2000; ++tag) rig.broker(deliver(1, "c", tag, "job", fields));
  rig.wait_ms(5000);  // the session has stopped reading the broker for so long
  rig.to_client();
  const uint64_t copy_bytes = rig.memory->copy_bytes();
  rig.broker(deliver(1, "c", 2000, "job", fields));
  CHECK(rig.memory->copy_bytes() == copy_bytes);
  // A stream would not deliver it again.
  CHECK(rig.to_client().empty() == !looks_like_stream);
}
