// History: the last ten minutes, for the page's graphs. Counters are sampled all the time, so a page that is
// opened after an incident shows it. Depths exist only for the times when somebody looked. Any thread.
#pragma once

#include <array>
#include <chrono>
#include <deque>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "daemon/depths/depths.h"
#include "daemon/metrics/session_meter.h"
#include "daemon/metrics/spool_state.h"

namespace bellhop {

class History {
 public:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::seconds length{600};

  void add(const Totals& totals, Time now);
  void add(const std::vector<Depths>& all, Time now);
  void add(const SpoolState& spool, Time now);
  // `counters`, `waiting` and `spool`: each has `age_ms`, oldest first, and series of the same length. The
  // series of `wait_ms` have the ages of `counters`.
  std::string json(Time now) const;

  // What has been added to the totals in about the last minute, or since the start if that is shorter.
  struct RecentWaits {
    uint64_t window_ms = 0;
    ByWaitDirection<WaitTimes> wait_ms{};
    ByWaitDirection<uint64_t> messages{};  // bellhop's own hops and copies count as publishes
  };
  RecentWaits recent_waits(const Totals& totals, Time now) const;

 private:
  static constexpr std::array counter_names{"published", "not_published", "delivered", "hops",  "retries",
                                            "failures",  "waits",         "wait_ms",   "works", "work_ms"};
  struct Counters {
    Time at;
    std::array<uint64_t, counter_names.size()> values;
    ByWaitDirection<WaitTimes> wait_ms;
    ByWaitDirection<uint64_t> messages;
  };
  struct Waiting {
    Time at;
    std::vector<std::pair<size_t, uint32_t>> messages;  // by the number in queues_
  };

  struct SpoolBacklog {
    Time at;
    uint64_t for_broker, for_upload;
  };

  static Counters counters_of(const Totals& totals, Time now);

  const Time began_ = std::chrono::steady_clock::now();
  mutable std::mutex mutex_;
  std::deque<Counters> counters_;
  std::deque<Waiting> waiting_;
  std::deque<SpoolBacklog> spool_;
  NumberedNames queues_;  // of steps; the sum over virtual hosts
};

}  // namespace bellhop
