#include "daemon/runs/run_history.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

namespace bellhop {

namespace {

using proto::RunEvent;
using proto::RunOutcome;

// Times are taken a moment apart, so a smaller difference says nothing about clocks.
constexpr int64_t skew_ms_min = 250;

bool is_arrival(const RunEvent& event) {
  return event.outcome == RunOutcome::start || event.outcome == RunOutcome::replay;
}

bool leaves_step(const RunEvent& event) {
  return event.outcome == RunOutcome::hop || event.outcome == RunOutcome::undo ||
         event.outcome == RunOutcome::end;
}

// The attempt that the message has after an event that keeps it at its step.
uint32_t attempt_after(const RunEvent& event) {
  return event.attempt + (event.outcome == RunOutcome::retry && !event.is_uncounted ? 1 : 0);
}

// Within an attempt, refused hops come before the retry that counts. A removal ends all attempts.
auto place_of(const RunEvent& event) {
  return std::tuple(event.is_undoing, event.position, event.replays, event.is_removal(), event.attempt,
                    event.outcome, !event.is_uncounted, event.is_unconfirmed, event.time_ms);
}

// A batch that was sent twice repeats its events, and a spooled start may be told by the session and by the
// forwarder.
void sort_without_repeats(std::vector<RunEvent>& events) {
  std::sort(events.begin(), events.end(),
            [](const RunEvent& one, const RunEvent& other) { return place_of(one) < place_of(other); });
  const auto repeats = [](const RunEvent& one, const RunEvent& other) {
    return one == other || (one.outcome == RunOutcome::start && other.outcome == RunOutcome::start &&
                            one.position == other.position);
  };
  events.erase(std::unique(events.begin(), events.end(), repeats), events.end());
}

// A worker may acknowledge first and hop afterwards. The acknowledgement, which at the last step is an `end`,
// then has the time at the worker, and the hop has none.
bool is_one_answer(const RunEvent& one, const RunEvent& other) {
  return one.outcome == RunOutcome::end && other.outcome == RunOutcome::end && one.service == other.service &&
         one.work_ms.has_value() != other.work_ms.has_value();
}

// Whether `event`, of the same step, says that the run did not end with `ack`.
bool overrules(const RunEvent& event, const RunEvent& ack) {
  if (leaves_step(event) || place_of(event) > place_of(ack)) return true;
  return std::tie(event.replays, event.attempt) == std::tie(ack.replays, ack.attempt) && !is_arrival(event) &&
         event.outcome != RunOutcome::ack && !event.is_uncounted;
}

// Of sorted events. An acknowledgement that stays is the last event of its step.
void drop_overruled_acks(std::vector<RunEvent>& events) {
  const size_t count = events.size();
  for (size_t at = 0; at < events.size();) {
    const RunEvent& ack = events[at];
    const auto wins = [&ack](const RunEvent& event) {
      if (event.is_undoing != ack.is_undoing || event.position != ack.position) return false;
      return ack.outcome == RunOutcome::ack ? overrules(event, ack) : is_one_answer(event, ack);
    };
    const bool may_be_ack = ack.outcome == RunOutcome::ack || (ack.outcome == RunOutcome::end && ack.work_ms);
    const auto winner = may_be_ack ? std::ranges::find_if(events, wins) : events.end();
    if (winner == events.end()) {
      ++at;
      continue;
    }
    if (leaves_step(*winner) && !winner->work_ms) {
      winner->work_ms = ack.work_ms;
      winner->attempt = std::max(winner->attempt, ack.attempt);
    }
    events.erase(events.begin() + static_cast<ptrdiff_t>(at));
  }
  if (events.size() != count) sort_without_repeats(events);
}

// Whether `event` is what comes after `before`, with nothing missing between them.
bool follows(const RunEvent& event, const RunEvent& before) {
  const uint32_t replays = (event.outcome == RunOutcome::replay ? 1u : 0u) + (before.is_moved ? 1u : 0u);
  if (event.replays > before.replays + replays) return false;
  if (event.is_removal() && before.outcome == RunOutcome::end) return before.is_undoing;
  if (event.outcome == RunOutcome::restart)
    return before.is_undoing && (before.outcome == RunOutcome::end || before.outcome == RunOutcome::ack);
  // Its worker has advanced the slip by itself.
  if (before.outcome == RunOutcome::ack)
    return event.is_undoing == before.is_undoing && event.position == before.position + 1;
  if (leaves_step(before)) {
    return event.step == before.next &&
           event.is_undoing == (before.is_undoing || before.outcome == RunOutcome::undo) &&
           event.attempt <= 1;
  }
  if (event.step != before.step || event.is_undoing != before.is_undoing) return false;
  return event.attempt <= (event.replays != before.replays ? 1 : attempt_after(before));
}

void add_wait(RunEntry& entry, const RunEvent& before, RunHistory& history) {
  const RunEvent& event = entry.event;
  if (is_arrival(event) || event.is_removal() || entry.follows_gap) return;
  const int64_t wait_ms = event.time_ms - static_cast<int64_t>(event.work_ms.value_or(0)) - before.time_ms;
  if (wait_ms > -skew_ms_min) {
    // Without the time at the worker, wait and work cannot be told apart.
    if (event.work_ms) entry.wait_ms = static_cast<uint64_t>(std::max<int64_t>(wait_ms, 0));
  } else if (leaves_step(before) || (before.outcome == RunOutcome::retry && event.attempt > before.attempt) ||
             (before.outcome == RunOutcome::start && !before.is_unconfirmed)) {
    history.clock_skew_ms = std::max(history.clock_skew_ms, static_cast<uint64_t>(-wait_ms));
  }
}

// Marks gaps, duplicates and waits. Returns the entry that says where the run is.
const RunEntry& link(RunHistory& history) {
  const RunEntry *last = nullptr, *undo = nullptr;
  for (RunEntry& entry : history.entries) {
    const RunEvent& event = entry.event;
    if (event.outcome == RunOutcome::undo && undo == nullptr) undo = &entry;
    if (last == nullptr) {
      entry.follows_gap = event.outcome != RunOutcome::start;
      last = &entry;
      continue;
    }
    const bool begins_undo = event.is_undoing && !last->event.is_undoing;
    const RunEvent& before = (begins_undo && undo != nullptr ? undo : last)->event;
    if (event.is_undoing == before.is_undoing && event.position == before.position && leaves_step(before)) {
      entry.is_duplicate = true;
      continue;
    }
    // A copy went on beside the undo. Its hop is among the duplicates.
    const bool passes_undo = before.outcome == RunOutcome::undo && !event.is_undoing;
    entry.follows_gap = !passes_undo && !follows(event, before);
    if (!passes_undo) add_wait(entry, before, history);
    if (event.outcome != RunOutcome::restart || entry.follows_gap || before.outcome != RunOutcome::end)
      last = &entry;
  }
  return undo != nullptr && !last->event.is_undoing ? *undo : *last;
}

void locate(RunSummary& run, const RunEvent& last) {
  const bool is_undoing = last.is_undoing || last.outcome == RunOutcome::undo;
  run.step = last.step;
  run.attempt = last.attempt;
  run.queue = last.queue;
  run.due_ms = last.time_ms + static_cast<int64_t>(last.delay_ms.value_or(0));
  if (last.is_removal()) {
    run.state = last.is_discarded ? RunState::discarded : RunState::moved;
  } else if (last.outcome == RunOutcome::end || last.outcome == RunOutcome::restart) {
    run.state = is_undoing ? RunState::undone : run.has_gap ? RunState::incomplete : RunState::finished;
  } else if (last.outcome == RunOutcome::ack) {
    run.state = RunState::ended;
  } else if (last.outcome == RunOutcome::park) {
    run.state = RunState::parked;
  } else if (last.outcome == RunOutcome::failure) {
    run.state = last.queue.empty() ? RunState::failed : RunState::dead_lettered;
  } else {
    const bool is_retry = last.outcome == RunOutcome::retry;
    run.state = is_undoing ? RunState::undoing : is_retry ? RunState::retrying : RunState::waiting;
    if (leaves_step(last)) run.step = last.next;
    run.attempt = is_retry ? attempt_after(last) : 1;
    run.queue = run.pipeline + "." + run.step;
  }
  if (!last.reason.empty()) run.reason = last.reason;
  run.is_unconfirmed = last.is_unconfirmed;
}

}  // namespace

const char* name_of(RunState state) {
  constexpr std::array<const char*, run_state_count> names{
      "waiting",   "retrying", "undoing", "finished",      "incomplete", "ended",
      "discarded", "moved",    "undone",  "dead-lettered", "parked",     "failed"};
  return names[static_cast<size_t>(state)];
}

RunHistory history_of(std::vector<RunEvent> events, bool is_cut) {
  sort_without_repeats(events);
  drop_overruled_acks(events);
  RunHistory history;
  history.entries.reserve(events.size());
  for (RunEvent& event : events) history.entries.push_back({std::move(event), {}, false, false});
  const RunEvent& last = link(history).event;
  const RunEvent& first = history.entries.front().event;
  RunSummary& run = history.summary;
  run.run = first.run;
  run.pipeline = last.pipeline;
  run.began_ms = first.time_ms;
  run.lacks_start = history.entries.front().follows_gap;
  run.has_gap = is_cut;
  const RunEvent *undo = nullptr, *farthest = nullptr;
  for (const RunEntry& entry : history.entries) {
    const RunEvent& event = entry.event;
    if (run.message_id.empty()) run.message_id = event.message_id;
    if (!event.trace_id.empty() &&
        std::count(history.trace_ids.begin(), history.trace_ids.end(), event.trace_id) == 0)
      history.trace_ids.push_back(event.trace_id);
    if (!entry.is_duplicate) run.size_bytes = event.size_bytes.value_or(run.size_bytes);
    run.last_ms = std::max(run.last_ms, event.time_ms);
    if (event.outcome == RunOutcome::restart) run.new_run = event.new_run;
    run.has_gap = run.has_gap || entry.follows_gap;
    run.duplicates += entry.is_duplicate ? 1 : 0;
    if (event.outcome == RunOutcome::undo && undo == nullptr) undo = &event;
    if (!event.is_undoing && leaves_step(event) && event.outcome != RunOutcome::undo) farthest = &event;
  }
  if (undo != nullptr) {
    run.failed_step = undo->step;
    run.reason = undo->reason;
    run.also_went_on = farthest != nullptr && farthest->position >= undo->position;
  }
  locate(run, last);
  return history;
}

}  // namespace bellhop
