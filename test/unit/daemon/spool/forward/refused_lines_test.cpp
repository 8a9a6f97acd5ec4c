// The numbers are those of the rules in refused_lines.h.
#include "daemon/spool/forward/refused_lines.h"

#include "test/support/catch.h"

namespace bellhop::test {

namespace {

using LineEnd = RefusedLines::End;
using LineIds = std::vector<uint64_t>;

constexpr uint64_t lines_grace_ms = 30'000, five_minutes_ms = RefusedLines::tried_for_ms;

RefusedLines::Refusal refusal_of(LineKind kind, SetAside why = SetAside::refused, std::string key = "key") {
  return {kind, "orders", std::move(key), why, "why"};
}
const RefusedLines::Refusal nack = refusal_of(LineKind::address, SetAside::nacked);
const RefusedLines::Refusal no_route = refusal_of(LineKind::address, SetAside::unroutable);
const RefusedLines::Refusal stray = refusal_of(LineKind::strays, SetAside::unroutable);
const RefusedLines::Refusal forbidden = refusal_of(LineKind::exchange);
const RefusedLines::Refusal missing = refusal_of(LineKind::exchange, SetAside::no_exchange);

struct Lines : RefusedLines {
  Lines() { begin_connection(0); }

  void pass(uint64_t ms) { set_time(now_ms += ms); }
  // Sends it, and the broker refuses it.
  bool refuse(uint64_t id, const Refusal& refusal) {
    note_sent(id);
    return keep(id, 10, refusal);
  }
  void refuse_first(uint64_t count, const Refusal& refusal) {
    for (uint64_t id = 1; id <= count; ++id) REQUIRE(refuse(id, refusal));
  }
  void accept(uint64_t id) {
    note_sent(id);
    end(id, End::taken);
  }
  LineIds all_due() const { return due(SIZE_MAX); }
  uint64_t pause_ms() const { return next_due_ms().value() - now_ms; }
  bool holds_back(uint64_t id, std::string_view key = "key") const {
    return barrier(id, {"orders", key}) != nullptr;
  }
  bool holds_publish(std::string_view key = "key", bool has_confirms = false) {
    holds.apply(take_holds());
    return holds.covers({"orders", key}, has_confirms);
  }

  uint64_t now_ms = 0;
  Holds holds;
};

}  // namespace

TEST_CASE("an exchange with many refused keys hides no other exchange", "[spool][lines]") {
  Lines lines;
  REQUIRE(lines.refuse(1, stray));
  CHECK((lines.refusals().empty() && lines.refusals_version() == 0));
  for (uint64_t id = 2; id < 100; ++id)
    REQUIRE(lines.refuse(id, refusal_of(LineKind::address, SetAside::nacked, std::to_string(id))));
  REQUIRE(lines.refuse(100, {LineKind::address, "scans", "key", SetAside::nacked, "why"}));
  REQUIRE(lines.refusals().size() == 9);
  CHECK(lines.refusals().back().exchange == "scans");
  const uint64_t version = lines.refusals_version();
  lines.accept(100);
  CHECK((lines.refusals().size() == 8 && lines.refusals_version() != version));
}

TEST_CASE("a message has one stage at a time", "[spool][lines]") {
  using Stage = RefusedLines::Stage;
  Lines lines;
  const auto stage_of = [&lines](uint64_t id) { return lines.stage_of(id, {"orders", "key"}); };
  lines.refuse_first(2, nack);
  lines.note_sent(3);
  CHECK(std::vector{stage_of(1), stage_of(2), stage_of(3), stage_of(4)} ==
        std::vector{Stage::due, Stage::queued, Stage::under_way, Stage::unsent});
  lines.send_again(3, true);
  CHECK((lines.has_repeats() && lines.has_come_back(3) && lines.under_way() == 0));
  CHECK(lines.all_due() == LineIds{3});
  CHECK(lines.bytes() == 20);
  lines.forget({2, 3});
  CHECK(lines.bytes() == 10);
  CHECK(lines.ids() == LineIds{1});
  lines.forget({1});
  CHECK((lines.is_empty() && !lines.has_repeats() && lines.bytes() == 0));
}

TEST_CASE("lines 1 and 2: the answer chooses the line", "[spool][lines]") {
  using Answer = PrivateChannel::Outcome::Kind;
  const auto kind_of = [](Answer answer, uint16_t code, const char* text, bool is_stray = false) {
    return RefusedLines::kind_of({answer, code, text}, "key", is_stray);
  };
  CHECK(kind_of(Answer::nacked, 0, "nack") == LineKind::address);
  CHECK(kind_of(Answer::returned, 312, "NO_ROUTE") == LineKind::address);
  CHECK(kind_of(Answer::returned, 312, "NO_ROUTE", true) == LineKind::strays);
  CHECK(kind_of(Answer::refused, 404, "NOT_FOUND - no exchange 'orders'") == LineKind::exchange);
  CHECK(kind_of(Answer::refused, 403, "ACCESS_REFUSED - access to exchange 'orders'") == LineKind::exchange);
  CHECK(kind_of(Answer::refused, 403, "ACCESS_REFUSED - write access to topic 'key' in exchange 'orders'") ==
        LineKind::forbidden_key);
  CHECK(kind_of(Answer::refused, 403, "ACCESS_REFUSED - write access to topic 'copy' in exchange 'orders'") ==
        LineKind::address);
  CHECK_FALSE(kind_of(Answer::refused, 406, "PRECONDITION_FAILED"));
}

TEST_CASE("lines 3: a barrier holds back the later messages that it covers", "[spool][lines]") {
  RefusedLines::Refusal by_headers = stray;
  by_headers.is_by_headers = true;
  const auto [refusal, holds_same_key, holds_other_key] =
      GENERATE_COPY(table<RefusedLines::Refusal, bool, bool>({
          {forbidden, true, true},
          {refusal_of(LineKind::forbidden_key), true, false},
          {stray, true, false},
          {by_headers, false, false},
          {nack, false, false},
          {no_route, false, false},
      }));
  Lines lines;
  REQUIRE(lines.refuse(5, refusal));
  CHECK(lines.holds_back(6) == holds_same_key);
  CHECK(lines.holds_back(6, "other") == holds_other_key);
  CHECK_FALSE(lines.holds_back(4));
  CHECK_FALSE(lines.holds_back(5));
  CHECK(lines.barrier(6, {"invoices", "key"}) == nullptr);
}

TEST_CASE("lines 3: a retry stays behind an older message, but a nacked one joins no strays",
          "[spool][lines]") {
  Lines lines;
  REQUIRE(lines.refuse(1, stray));
  const bool is_nacked = GENERATE(false, true);
  REQUIRE(lines.refuse(2, is_nacked ? nack : refusal_of(LineKind::forbidden_key)));
  CHECK(lines.holds_back(2) == !is_nacked);
}

TEST_CASE("lines 4: only the first message is retried, after a pause that doubles", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(3, nack);
  for (const uint64_t seconds : {1U, 2U, 4U, 8U, 16U, 30U, 30U}) {
    CHECK(lines.pause_ms() == seconds * 1000);
    lines.pass(seconds * 1000);
    CHECK(lines.all_due() == LineIds{1});
    REQUIRE(lines.refuse(1, nack));
  }
}

TEST_CASE("lines 4: a new message shortens only the pause of strays", "[spool][lines]") {
  const bool is_stray = GENERATE(false, true);
  const RefusedLines::Refusal& refusal = is_stray ? stray : forbidden;
  Lines lines;
  for (int attempt = 0; attempt < 3; ++attempt) REQUIRE(lines.refuse(1, refusal));
  REQUIRE(lines.join(2, 10, refusal));
  CHECK(lines.pause_ms() == (is_stray ? 1000 : 4000));
}

TEST_CASE("lines 5: a success lets out two, a return one, and a nack none", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(9, no_route);
  lines.accept(1);
  CHECK(lines.all_due() == LineIds{2, 3});
  lines.accept(2);
  CHECK(lines.all_due() == LineIds{3, 4, 5});
  REQUIRE(lines.refuse(3, no_route));
  CHECK(lines.all_due() == LineIds{4, 5, 6});
  for (const uint64_t id : {4U, 5U, 6U}) REQUIRE(lines.refuse(id, nack));
  CHECK(lines.all_due().empty());
  lines.pass(1000);
  CHECK(lines.all_due() == LineIds{3});
}

TEST_CASE("lines 5: a barrier that flows stops at its first refusal", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(5, stray);
  lines.accept(1);
  REQUIRE(lines.refuse(2, stray));
  CHECK(lines.all_due() == LineIds{3});
  REQUIRE(lines.holds_back(3));
  REQUIRE(lines.join(3, 10, stray));
  lines.pass(1000);
  CHECK(lines.all_due() == LineIds{2});
}

TEST_CASE("lines 6: only messages that have waited five minutes are given up", "[spool][lines]") {
  const RefusedLines::Refusal refusal = GENERATE(nack, no_route, forbidden);
  Lines lines;
  lines.refuse_first(2, refusal);
  lines.pass(five_minutes_ms - 1);
  REQUIRE(lines.refuse(3, refusal));
  REQUIRE(lines.refuse(1, refusal));
  CHECK(lines.pause_ms() == 1);
  lines.pass(1);
  CHECK_FALSE(lines.refuse(1, refusal));
  lines.end(1, LineEnd::gone);
  CHECK(lines.all_due() == LineIds{2});
  CHECK(lines.given_up(2, 0) != nullptr);
  lines.end(2, LineEnd::gone);
  CHECK(lines.all_due().empty());
  CHECK(lines.given_up(3, 0) == nullptr);
  lines.pass(five_minutes_ms - 2);
  CHECK(lines.refuse(3, refusal));
  lines.pass(1);
  CHECK_FALSE(lines.refuse(3, refusal));
}

TEST_CASE("lines 6: a nack gives up no smaller message without an attempt", "[spool][lines]") {
  RefusedLines::Refusal refusal = GENERATE(nack, no_route);
  refusal.body_bytes = 6000;
  Lines lines;
  lines.refuse_first(2, refusal);
  lines.pass(five_minutes_ms);
  REQUIRE_FALSE(lines.refuse(1, refusal));
  lines.end(1, LineEnd::gone);
  CHECK(lines.given_up(2, 6000) != nullptr);
  CHECK((lines.given_up(2, 5999) == nullptr) == (refusal.why == SetAside::nacked));
  refusal.body_bytes = 5999;
  CHECK_FALSE(lines.refuse(2, refusal));
}

TEST_CASE("lines 6: a success gives a line five more minutes", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(2, nack);
  lines.pass(five_minutes_ms);
  lines.accept(1);
  lines.pass(five_minutes_ms - 1);
  CHECK(lines.refuse(2, nack));
  lines.pass(1);
  CHECK_FALSE(lines.refuse(2, nack));
}

TEST_CASE("lines 6: after the grace each stray gets one attempt", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(3, stray);
  lines.pass(lines_grace_ms - 1);
  REQUIRE(lines.refuse(1, stray));
  CHECK(lines.pause_ms() == 1);
  CHECK(lines.stuck() == 3);
  lines.pass(1);
  CHECK_FALSE(lines.refuse(1, stray));
  lines.end(1, LineEnd::passed);
  CHECK(lines.all_due() == LineIds{2, 3});
  CHECK(lines.given_up(2, 0) == nullptr);
  CHECK(lines.holds_back(4));
  CHECK(lines.stuck() == 0);
}

TEST_CASE("lines: a drain skips a line only once its latest retry has failed", "[spool][lines]") {
  const auto refusal = GENERATE(nack, stray);
  Lines lines;
  lines.refuse_first(2, refusal);
  CHECK(lines.stuck() == 0);
  lines.pass(1000);
  REQUIRE(lines.refuse(1, refusal));
  CHECK(lines.stuck() == 2);
  lines.pass(2000);
  lines.accept(1);  // a worker is emptying the queue
  CHECK(lines.stuck() == 0);
}

TEST_CASE("lines 6: after the grace the declarations are repeated once for a run of strays",
          "[spool][lines]") {
  Lines lines;
  lines.refuse_first(4, stray);
  lines.pass(lines_grace_ms);
  lines.note_sent(1);
  CHECK_FALSE(lines.spares_declaring(1, stray));
  lines.send_again(1, true);
  REQUIRE_FALSE(lines.refuse(1, stray));
  lines.end(1, LineEnd::passed);
  CHECK(lines.spares_declaring(2, stray));
  CHECK_FALSE(lines.spares_declaring(5, stray));  // on a headers exchange, it may have a queue
  SECTION("until one reaches a queue") {
    lines.accept(2);
  }
  SECTION("on each connection") {
    lines.begin_connection(lines.now_ms);
    lines.pass(lines_grace_ms);
  }
  CHECK_FALSE(lines.spares_declaring(3, stray));
}

TEST_CASE("lines 7: the next connection retries at once, and the five minutes go on", "[spool][lines]") {
  Lines lines;
  lines.refuse_first(2, nack);
  lines.pass(five_minutes_ms - 10);
  REQUIRE(lines.refuse(1, nack));
  lines.note_sent(3);
  lines.begin_connection(lines.now_ms);
  CHECK(lines.all_due() == LineIds{3, 1});
  CHECK(lines.under_way() == 0);
  lines.pass(10);
  CHECK_FALSE(lines.refuse(1, nack));
}

TEST_CASE("lines 8: one exchange gets half of the lines, and beyond the limit a message is given up",
          "[spool][lines]") {
  const LineKind kind = GENERATE(LineKind::address, LineKind::strays);
  const LineKind other_kind = kind == LineKind::strays ? LineKind::address : LineKind::strays;
  Lines lines;
  uint64_t last_id = 0;
  const auto refuse = [&lines, &last_id](LineKind as_kind, const char* exchange, size_t key) {
    return lines.refuse(++last_id, {as_kind, exchange, std::to_string(key), SetAside::unroutable, "why"});
  };
  for (const char* const exchange : {"orders", "scans"}) {
    size_t kept_count = 0;
    while (refuse(kind, exchange, kept_count)) ++kept_count;
    CHECK(kept_count == 10'000);
  }
  CHECK_FALSE(refuse(kind, "invoices", 0));
  CHECK(refuse(other_kind, "orders", 0));
  CHECK(refuse(kind, "orders", 1));
  lines.accept(1);
  CHECK(refuse(kind, "orders", 10'000));
}

TEST_CASE("lines 9: which publishes a line holds, and for how long", "[spool][lines]") {
  const auto [refusal, holds_other_key, holds_confirms, for_ms] =
      GENERATE(table<RefusedLines::Refusal, bool, bool, uint64_t>({
          {missing, true, true, five_minutes_ms},
          {forbidden, true, true, lines_grace_ms},
          {refusal_of(LineKind::forbidden_key), false, true, lines_grace_ms},
          {stray, false, true, five_minutes_ms},
          {no_route, false, true, lines_grace_ms},
          {nack, false, false, lines_grace_ms},
      }));
  Lines lines;
  CHECK_FALSE(lines.holds_publish());
  lines.refuse_first(2, refusal);
  CHECK(lines.overtaken() == 2);
  lines.pass(for_ms - 1);
  CHECK(lines.holds_publish());
  CHECK(lines.holds_publish("other") == holds_other_key);
  CHECK(lines.holds_publish("key", true) == holds_confirms);
  CHECK_FALSE(lines.holds.covers({"invoices", "key"}, false));
  lines.pass(1);
  CHECK_FALSE(lines.holds_publish());

  lines.begin_connection(lines.now_ms);
  CHECK(lines.holds_publish());
  lines.forget({1, 2});
  CHECK_FALSE(lines.holds_publish());
  CHECK(lines.holds.is_empty());
}

TEST_CASE("lines 9: each success renews a hold, within the connection's first five minutes",
          "[spool][lines]") {
  Lines lines;
  lines.refuse_first(20, nack);
  for (uint64_t id = 1; lines.now_ms < five_minutes_ms; ++id) {
    lines.accept(id);
    lines.pass(lines_grace_ms - 1);
    CHECK(lines.holds_publish());
    lines.pass(1);
    CHECK_FALSE(lines.holds_publish());
  }
  lines.accept(lines.all_due().at(0));
  CHECK_FALSE(lines.holds_publish());
}

TEST_CASE("lines 9: only a barrier that flows keeps the lane in use", "[spool][lines]") {
  const RefusedLines::Refusal refusal = GENERATE(missing, stray, nack);
  const bool is_barrier = refusal.kind != LineKind::address;
  Lines lines;
  lines.refuse_first(3, refusal);
  CHECK_FALSE(lines.take_holds().has_flow);
  lines.accept(1);
  CHECK(lines.overtaken() == (is_barrier ? 0 : 2));
  CHECK(lines.take_holds().has_flow == is_barrier);
  for (const uint64_t id : {2U, 3U}) REQUIRE(lines.refuse(id, refusal));
  CHECK(lines.overtaken() == 2);
  CHECK_FALSE(lines.take_holds().has_flow);
}

TEST_CASE("lines 10: a message with x-delay does not wait as a stray", "[spool][lines]") {
  RefusedLines::Refusal refusal = GENERATE(stray, no_route);
  refusal.is_delayed = true;
  CHECK(Lines().refuse(1, refusal) == (refusal.kind != LineKind::strays));
}

}  // namespace bellhop::test
