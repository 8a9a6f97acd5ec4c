#include "daemon/base/fixed_wait.h"

#include <array>
#include <cstdlib>

#include "proto/text.h"

namespace bellhop {

Result<TestWaits> parse_test_waits(std::string_view text) {
  static constexpr std::array<std::string_view, 30> names{
      "batch",         "broker_outage", "broker_watch",  "close",        "collector",    "depths",
      "forbidden",     "housekeeping",  "kept_result",   "late_hold",    "late_hop",     "late_record",
      "linger",        "login_pause",   "long_wait",     "paused_link",  "queue_in_use", "refusing",
      "released",      "session_tick",  "silent_broker", "silent_store", "sparing",      "spool_progress",
      "stalled_spool", "stalled_step",  "store_outage",  "stray",        "unclaimed",    "wrong_store"};
  TestWaits waits;
  while (!text.empty()) {
    const std::string_view item = take_part(text, ',');
    const size_t equals = item.find('=');
    const auto* const name = std::ranges::find(names, item.substr(0, equals));
    const uint32_t wait_ms = whole_number<uint32_t>(item.substr(equals + 1)).value_or(0);
    if (name == names.end() || wait_ms == 0)
      return Error{
          "BELLHOP_TEST_WAITS: '" + std::string(item) +
          "' must be NAME=MILLISECONDS, with at least 1 ms and one of these names: " + joined(names, ", ")};
    waits[*name] = wait_ms;
  }
  return waits;
}

const Result<TestWaits>& test_waits() {
  static const char* const text = std::getenv("BELLHOP_TEST_WAITS");
  static const Result<TestWaits> waits = parse_test_waits(text == nullptr ? "" : text);
  return waits;
}

uint64_t fixed_wait_ms(std::string_view name, uint64_t usual_ms) {
  const Result<TestWaits>& waits = test_waits();
  return waits && waits.value().contains(name) ? waits.value().at(name) : usual_ms;
}

}  // namespace bellhop
