// Finds where a message stands in its run, for pipelines with `track`. That place is taken when the worker
// answers, and goes with the report (events/) once the broker has confirmed what happened.
// One thread (the session's).
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/pipeline/known_fields.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_state.h"
#include "proto/run_event.h"

namespace bellhop {

// What a delivery's headers said. A reject names only its tag, and a worker may drop headers.
struct RunInput {
  RunInput(const SessionState& state, const ParsedHeader& header, const ChannelTag& input);
  ~RunInput() {
    if (watch != nullptr) watch->set_open(false);
  }

  fmt::basic_memory_buffer<char, 96>
      texts;  // the copy may go to a scratch file, so the next three point here
  std::string_view id, message_id, plan_header;
  uint64_t size_bytes;
  int64_t sent_at_ms;
  uint32_t position, replays;
  bool is_undoing, is_last;
  bool has_caller = false, has_direct_caller = false;  // under `result: reply`
  // Its starter expects the run to go on without a hop of the worker's, and this sidecar does not.
  bool is_planned = false;
  std::string encrypted_store;    // for its result; empty: its payload is not encrypted
  mutable uint64_t acked_ms = 0;  // SessionHost::now_ms
  mutable InputIndex::Entry entry;
  mutable std::shared_ptr<FailureWatch> watch;           // null without `fails_to`
  std::unique_ptr<proto::SpanFacts> spans;               // null without `traces`
  mutable std::unique_ptr<proto::PayloadStore> payload;  // with `track`, once a store has given it
};

// For the delivery that is arriving from a pipeline's queue, tracked or not. Null: it is not at that queue's
// step of a run, or a transactional channel has too many inputs. A step that the configuration does not know
// counts too.
std::shared_ptr<const RunInput> run_of_arrival(const SessionState& state, const Channel& channel,
                                               const ParsedHeader& header);

// These add to an input's spans, if it has any.
void note_wait(const Input& input, std::optional<uint64_t> wait_ms);
void note_fetch(const SessionState& state, const Input& input, const std::string& store, uint64_t size_bytes);
// For the events of a tracked run. A claim need not have headers that name its store.
void note_payload_store(const SessionState& state, Inputs& inputs, uint64_t tag, const ClaimStore& store,
                        std::string_view key);
// Nothing: the payload was stored for an earlier message.
std::optional<proto::StoreTransfer> upload_of(const Claim& claim);
// A hop's upload, and a link to its trace if that is not the run's.
void note_result(proto::SpanFacts& spans, const proto::ContentHeader& hop_header,
                 const std::optional<Claim>& claim);
// A hop gets back its input's plan and traceparent if the worker has dropped them.
void keep_run_headers(Buffer& hop_fields, const Input* input, const proto::ContentHeader& hop_header);

// Of the message with this content header, at this moment. `input` may be null. Precondition: the pipeline is
// tracked.
RunPlace place_in_run(const SessionState& state, const std::string& pipeline, const ParsedHeader& header,
                      const Input* input);
// For an answer that names only its tag.
RunPlace place_in_run(const SessionState& state, const Input& input);
// An event has the time of the worker's answer, not of what bellhop has awaited since.
RunPlace backdated(RunPlace place, uint64_t ago_ms);
RunPlace place_of_park(const SessionState& state, const Input* input, const ParsedHeader& header,
                       const std::string& parked_queue);

// For a message that goes to a queue of failed messages, and so may get a copy of its payload.
void add_failed_store(const SessionState& state, RunPlace& place);

struct HopPlaces {
  RunPlace start;  // if the hop gives the message its slip
  RunPlace hop;
};
// `header` is the one that `next` was made of. Null: the hop has no event.
std::unique_ptr<HopPlaces> places_of_hop(const SessionState& state, const Input* input,
                                         const ParsedHeader& header, uint64_t body_bytes,
                                         const NextStop& next);

// Adds the stores of the hop's payload, and of the payload with which a run begins here. `inputs` has
// `input`, which may be null. Precondition: `places.hop` is set.
void add_stores_of_hop(const SessionState& state, HopPlaces& places, const Inputs& inputs, const Input* input,
                       const std::optional<Claim>& claim);
// Of this sidecar's store with that name, which may get a payload of the run.
void add_own_store(const SessionState& state, proto::RunEvent& event, const std::string& name);

// Reports a client's basic.ack, nack or reject for each input of a step that it covers. `is_ignored`: a
// reply, a resend or a failure's copy has taken the delivery that it names.
void report_settlement(const MessageEvents& events, Channel& channel, uint32_t method,
                       const proto::Settle& settle, bool is_ignored);

// The input goes to the broker as rejected without requeue. Without a reason, its worker did that.
// `may_reach_dlq`: false if its queue is known to lack bellhop's dead-letter arguments. Returns where that
// leaves its run.
RunLocation report_reject(const SessionState& state, const Input& input, std::string_view reason,
                          bool may_reach_dlq = true, std::optional<std::string> dead_letter_exchange = {});

}  // namespace bellhop
