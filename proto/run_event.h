// One event of a tracked run, and its line of JSON in the stream bellhop.runs (docs/wire-format.md, "Run
// events").
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/trace_context.h"

namespace bellhop::proto {

inline constexpr std::string_view run_stream = "bellhop.runs";
inline constexpr size_t run_event_bytes_max = size_t{32} * 1024;
// The reason of a `failure` whose run has reached no worker.
inline constexpr std::string_view returned_start_reason = "no queue took its start";

// `ack`: a worker acknowledged a step before the last without a hop.
// `restart`: an undone run was replayed from its failed queue, as a new run.
// `dropped` belongs to no run: a sidecar says how many events it could not send.
enum class RunOutcome : uint8_t {
  start,
  replay,
  retry,
  failure,
  park,
  undo,
  ack,
  hop,
  end,
  restart,
  dropped
};
const char* name_of(RunOutcome outcome);

// A payload's way into a store, or out of it.
struct StoreTransfer {
  std::string store;
  uint64_t size_bytes = 0;
  int64_t began_ms = 0, ended_ms = 0;  // since 1970
  bool operator==(const StoreTransfer&) const = default;
};

// Where a payload of a run is. It never has the key, which would let the stream's readers fetch the payload.
struct PayloadStore {
  std::string name;           // in the writer's configuration; empty: not known
  std::string place = {};     // the store's id; empty: it has none
  bool is_foreign = false;    // the key is not named after the run
  std::string endpoint = {};  // the id of a bucket's endpoint, from the sidecar that stores the payload
  bool operator==(const PayloadStore&) const = default;
};

// What an event's spans show beyond its line. The stream does not keep it.
struct SpanFacts {
  std::optional<TraceParent> parent;  // the message's
  std::optional<TraceParent> link;    // of its result, if the worker has begun another trace
  std::string queue;                  // that the step's input came from
  std::optional<uint64_t> wait_ms;    // in that queue, until the delivery
  std::optional<StoreTransfer> fetched, stored;
  std::string trace_state = {};  // the message's
  bool operator==(const SpanFacts&) const = default;
};

// Empty texts are left out of the line.
struct RunEvent {
  RunOutcome outcome = RunOutcome::hop;
  int64_t time_ms = 0;  // since 1970, by the clock of the sidecar that wrote it
  std::string run, pipeline, service, message_id;
  std::string step;   // where it happened; of a start or a replay, where the message was sent
  std::string next;   // the step that a hop or an undo sent it to
  std::string queue;  // where a failure, a park or the end of an undo left it
  std::string reason;
  std::string new_run;    // of a restart
  std::string trace_id;   // 32 hex digits, if the event has spans
  uint32_t position = 0;  // of `step` in the slip
  uint32_t attempt = 1;
  uint32_t replays = 0;  // how often the message had been replayed
  std::optional<uint64_t> work_ms, size_bytes;
  std::optional<uint64_t> delay_ms;  // a retry's delay, or a start's time in the spool
  uint64_t count = 0;                // of dropped events
  bool is_undoing = false;           // the slip is an undo's
  bool is_unconfirmed = false;       // a start that the broker has neither confirmed nor refused
  bool is_uncounted = false;         // a retry after a refused hop: the attempt comes again
  // A command took the message off its queue. Both are marks on a `failure` without a queue, because older
  // readers skip an outcome that they do not know.
  bool is_discarded = false, is_moved = false;
  bool has_edited_body = false, has_edited_headers = false;  // by a replay
  SpanFacts spans;
  std::string correlation_id = {};
  // Of the payloads that the message had before and after the event. Nothing: the writer does not say, as up
  // to 0.14.0.
  std::optional<std::vector<PayloadStore>> stores = {};

  bool is_removal() const { return is_discarded || is_moved; }
  bool operator==(const RunEvent&) const = default;
};

// Appends its line, with the newline. Names are cut at 255 bytes and the reason at 1 KiB, and bytes that are
// no UTF-8 become U+FFFD.
void put_run_event(std::string& out, const RunEvent& event);
// Nothing: the line is no event of this version. Unknown fields are ignored.
std::optional<RunEvent> decode_run_event(std::string_view line);
// The run of a line that begins as put_run_event writes it, found without parsing. Nothing: only
// decode_run_event can tell.
std::optional<std::string_view> peek_run(std::string_view line);

}  // namespace bellhop::proto
