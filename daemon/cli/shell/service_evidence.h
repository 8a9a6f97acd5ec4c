// ServiceEvidence: decides whether a failed request of `bellhop work --post` is the message's fault or the
// service's, and when a message is posted again.
//
//   idle ─► receiving ─► waiting ─► running ─► settling ─► receiving, or idle
//                           └───◄─────┘ a free repeat; the message keeps its lease
//
// 1. Three answers are believed: a success, 422 and 500. After any other outcome the message is repeated for
//    free: once, or three times after 429 and 503 or with one worker. A refused connection is only waited
//    for.
// 2. Then the message is *set aside*, and a spare worker takes its place. Such messages are repeated one at a
//    time, beside the new ones, so one that kills the service cannot kill another's repeat. A failed repeat
//    holds the other repeats back for 5 s, since the service may be restarting. A message's pauses grow from
//    0.25 s to five minutes, and begin anew after any message's success. A success also ends the pauses of
//    those that are set aside, except for a short one after 429 and 503, which grows with each strike.
// 3. Such a repeat's failure is a *strike* if a later request than the message's first has succeeded, and no
//    other message has failed since the latest success. After three strikes, or eight with 429 and 503, each
//    failure is charged. If every worker holds such a message, no success can come, so one strike is enough.
//    That does not hold for 429 and 503, because a rate limit fills all workers too.
// 4. After --max-failures failures in a row, 500 is not believed, and 422 is charged after three repeats.
//
// A message that goes back to its queue is remembered, so that its pauses and strikes still count.
//
// No I/O and no clock: times are milliseconds of the caller's. Not synchronised (service_turns.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <random>
#include <string>
#include <vector>

namespace bellhop {

class ServiceEvidence {
 public:
  static constexpr size_t spare_workers = 16;

  enum class Outcome : uint8_t {
    success,
    refusal,          // 422 or 500
    doubted_refusal,  // rule 4
    no_connection,
    busy,  // 429 or 503
    unclear
  };
  enum class Ruling : uint8_t {
    believe,
    repeat,
    charge  // as for a 500, but without an undo
  };

  // Workers count from 0 to `concurrency + spare_workers`.
  ServiceEvidence(size_t concurrency, uint32_t seed);

  // The worker is done with its last message, if it had one. False: it is not its turn yet.
  bool begin_receive(size_t worker, uint64_t now_ms);
  // `key` is what release() has remembered the message by, or empty.
  void arrive(size_t worker, const std::string& key);
  // For its message's first request, and again after each `repeat`. False: it is not its turn yet.
  bool begin_request(size_t worker, uint64_t now_ms);
  Ruling judge(size_t worker, Outcome outcome, uint64_t retry_after_ms, uint64_t now_ms);
  // After a put-back or a charge. `key` is not empty if the message will come again.
  void release(size_t worker, const std::string& key);
  // The worker ends.
  void leave(size_t worker) { seats_[worker] = {}; }

  // The step's timeout or http.lease_max has ended a request of its message. This is only remembered, for
  // rule 3 of service_poster.h.
  void note_out_of_time(size_t worker) { seats_[worker].record.has_run_out_of_time = true; }
  bool has_run_out_of_time(size_t worker) const { return seats_[worker].record.has_run_out_of_time; }

  // Whether that worker should ask again, after another's call.
  bool may_go_on(size_t worker, uint64_t now_ms) const;
  // When a waiting worker should ask again even without that. UINT64_MAX: never.
  uint64_t due_in_ms(size_t worker, uint64_t now_ms) const;
  // No message is set aside, or waits for its turn.
  bool is_calm() const;

 private:
  enum class State : uint8_t { idle, receiving, waiting, running, settling };
  // The failures of one message.
  struct Record {
    uint64_t first_failed = 0, failed = 0;  // by `ticks_`; 0: not yet
    uint64_t failed_ms = 0, pause_ms = 0, not_before_ms = 0;
    uint32_t failures = 0, failures_since_success = 0;
    uint32_t blame = 0;  // the weight of its strikes
    bool is_aside = false, was_busy = false, has_run_out_of_time = false;
  };
  struct Seat {
    State state = State::idle;
    uint64_t queued = 0, began = 0;  // by `ticks_`
    bool is_on_trial = false;        // its request may be a strike
    Record record{};
  };

  void note_failure(Seat& seat, Outcome outcome, uint64_t now_ms);
  bool fails_alone(const Record& record) const;
  uint64_t due_ms(const Record& record) const;
  bool may_receive(uint64_t now_ms) const;
  const Seat* first_due(uint64_t now_ms) const;

  const size_t concurrency_;
  std::vector<Seat> seats_;
  std::map<std::string, Record> remembered_;
  std::mt19937 random_;
  uint64_t ticks_ = 0;                          // orders the events of one millisecond
  uint64_t succeeded_ = 0, success_began_ = 0;  // the latest of each
  uint64_t failing_ = 0;  // since then: no message (0), one (its `first_failed`), or several (UINT64_MAX)
  uint64_t rest_ends_ms_ = 0;
};

}  // namespace bellhop
