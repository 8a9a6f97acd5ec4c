// Where a session notices what happens to the runs of pipelines with `track`. An event is made when the
// worker answers, and recorded only once the broker has confirmed what it says. Nothing here waits.
// One thread (the session's).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/pipeline/next_stop.h"
#include "daemon/proxy/channel.h"
#include "daemon/proxy/session_state.h"
#include "proto/run_event.h"

namespace bellhop {

// What a delivery's headers said. A reject names only its tag, and a worker may drop headers.
struct RunInput {
  RunInput(HeldRuns& held, proto::RunEvent&& at, bool is_last_step)
      : id(std::move(at.run)),
        message_id(std::move(at.message_id)),
        size_bytes(at.size_bytes.value_or(0)),
        position(at.position),
        replays(at.replays),
        is_undoing(at.is_undoing),
        is_last(is_last_step),
        hold(held, {id, position}, message_id) {}

  std::string id, message_id;
  uint64_t size_bytes;
  uint32_t position, replays;
  bool is_undoing, is_last;
  HeldRuns::Hold hold;
};

// For the delivery that is arriving from a pipeline's queue, tracked or not. Null: it is not at that queue's
// step of a run, or the channel has too many inputs. A step that the configuration does not know counts too.
std::shared_ptr<const RunInput> run_of_arrival(const SessionState& state, const Channel& channel);

// The input of a hop with these header fields: the one that bellhop-ack names, else one of the client's at
// the same place of the same run. Null: there is none.
const Input* input_of_hop(Channel& channel, Bytes header_fields);

// Sets the service, and hands the event to the sender.
void record_event(const SessionState& state, proto::RunEvent event);

// An event of the message with this content header, at this moment. `input` may be null. Nothing: the message
// is in no run.
std::optional<proto::RunEvent> run_event_of(const SessionState& state, proto::RunOutcome outcome,
                                            const std::string& pipeline, const proto::ContentHeader& header,
                                            const Input* input);

// What a hop means once it is confirmed: its own event, after a start if it gives the message its slip.
// `header` is the one that `next` was made of. Precondition: next.pipeline is tracked.
std::vector<proto::RunEvent> events_of_hop(const SessionState& state, const Input* input,
                                           const proto::ContentHeader& header, const NextStop& next);

// Nothing: the parked queue is no tracked pipeline's, or the message is in no run.
std::optional<proto::RunEvent> event_of_park(const SessionState& state, const Input* input,
                                             const proto::ContentHeader& header,
                                             const std::string& parked_queue, std::string_view reason);

// The input goes to the broker as rejected without requeue. Without a reason, its worker did that.
// `may_reach_dlq`: false if its queue is known to lack bellhop's dead-letter arguments.
void record_reject(const SessionState& state, const Input& input, std::string_view reason,
                   bool may_reach_dlq = true);
// Its worker has acknowledged the input without a hop. Precondition: input.run.
void record_ack(const SessionState& state, const Input& input);

}  // namespace bellhop
