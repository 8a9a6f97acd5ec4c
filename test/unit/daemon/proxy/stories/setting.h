// What a story's traits have decided, as far as its checks and its further clients need to know it.
#pragma once

#include <cstdint>
#include <string>

namespace bellhop::test::model {

// What a story is like, as far as a trait may depend on it.
enum Fact : uint32_t {
  by_ack = 1U << 0U,
  by_reply = 1U << 1U,
  by_hop = 1U << 2U,
  changes = 1U << 3U,   // payload: change
  withheld = 1U << 4U,  // payload: none
  retried = 1U << 5U,
  timed = 1U << 6U,
  celery = 1U << 7U,             // messages have the headers task and id
  delays = 1U << 8U,             // own_retries.exchanges
  loops = 1U << 9U,              // own_retries: dead_letter
  existing = 1U << 10U,          // the step has a queue of its own
  ends = 1U << 11U,              // neither a step nor a caller follows
  disagrees = 1U << 12U,         // the first sidecar has another file
  copies_failures = 1U << 13U,   // fails_to
  loses_copies = 1U << 14U,      // a copy that only a sidecar has may never reach the broker
  split = 1U << 15U,             // the jobs share a run id
  slipless = 1U << 16U,          // the jobs are no runs, and wait on an undo queue
  own_login = 1U << 17U,         // bellhop logs in as itself, and not as each client
  second_range = 1U << 18U,      // of seeds (story.h)
  by_get = 1U << 19U,            // the workers have no consumer
  stranger = 1U << 20U,          // a worker's second login may not publish
  stored_jobs = 1U << 21U,       // the jobs are claims
  answers = 1U << 22U,           // the step's result goes to a caller
  expires = 1U << 23U,           // the jobs have an expiration
  third_range = 1U << 24U,       // of seeds; it has second_range too
  several_channels = 1U << 25U,  // each worker consumes on more than one
};

// A sidecar's pipelines. Runs have passed the step `zero`, and the workers serve `one`.
struct File {
  std::string advance, payload, retry, timeout, own_retries, queue, result, fails_to, undo, track, on_timeout;
  std::string before, after, other_pipeline;

  std::string yaml() const {
    const auto key = [](const std::string& name, const std::string& value) {
      return value.empty() ? "" : ", " + name + ": " + value;
    };
    return "{ p: { declare: true, advance: publish" + key("result", result) + key("track", track) +
           ", steps: [" + before + "{ name: one" + key("advance", advance) + key("payload", payload) +
           key("retry", retry) + key("timeout", timeout) + key("own_retries", own_retries) +
           key("queue", queue) + key("fails_to", fails_to) + key("undo", undo) +
           key("on_timeout", on_timeout) + " }" + after + "] }" + other_pipeline + " }";
  }
};

struct Setting {
  static constexpr uint64_t hold_ms_max = 30'000;

  bool has(unsigned any_of) const { return (facts & any_of) != 0; }

  unsigned facts = 0;
  File file;
  std::string shared_id;    // the message id of all jobs; empty: each has its own, or none
  std::string other_retry;  // of the first sidecar's file, if it differs
  bool stores_results = false, has_lost_store = false, has_alarm = false, has_failed_store = false;
  bool has_stale_handlers = false, falls_back = false, rejects_unreadable = false;
  bool stores_resends = false;  // and so all results too
  // The first sidecar's file makes it hold runs: before their delivery, or after their worker's ack.
  bool holds_runs = false, holds_acked_runs = false;
  bool takes_acks_for_replies = false;  // the first sidecar's file has advance: ack in place of reply
  bool reloads_in_time = false, reconnects_while_held = false;
};

}  // namespace bellhop::test::model
