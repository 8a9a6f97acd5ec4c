// What `result: reply` and bellhop-end do to headers (docs/wire-format.md, "Result"). Pure.
//
// `reply_address: exchange_and_key` must be both in the run's plan and in the configuration of the last
// step's sidecar. It never applies to an AMQP 1.0 address, or to an address of direct reply-to.
//
// A step with `advance: ack` does not see the caller's address, because some frameworks would send their own
// reply to it. The hop restores reply-to from the message as it was received.
#pragma once

#include <optional>
#include "daemon/pipeline/republish.h"

namespace bellhop {

// Whether a reply or a hop has bellhop-end.
bool asks_to_end(Bytes header_fields);

// Where a reply-to leads: to a queue, or to an AMQP 1.0 address, or with `by_exchange` to Spring's
// exchange/key. Nothing: nobody waits.
std::optional<Destination> caller_at(std::string_view reply_to, bool by_exchange = false);
// By direct reply-to.
bool is_direct(const Destination& caller);

// Whether the message's reply_to may be answered. A sidecar that wrote its slip without `result: reply` has
// not checked an HTTP client's.
bool is_call(Bytes header_fields);

// The headers of a run, which its caller does not get.
bool is_run_header(std::string_view name);

// A call's header for a step that hides_reply_to(): the address is in bellhop-reply-to, and nowhere else.
// Nothing: it stays as it is.
std::optional<Buffer> with_hidden_reply_to(Bytes header_payload);

// Names the run in its result or its failure notice. Does nothing for an empty id.
void set_answered_run(HeaderRewrite& answer, std::string_view run_id);

// What a failure notice says.
struct FinalFailure {
  // rejected: the broker dead-letters the message, or drops it. dropped: a result that no queue has taken.
  enum class Outcome : uint8_t { parked, dead_lettered, undone, rejected, dropped } outcome;
  std::string_view reason;
  std::string_view run_id = {};  // empty: that of the input's slip
};

// Tells the input's caller of a final failure at the step of `plan`.
Republish failure_notice(Destination caller, const proto::ContentHeader& input, const config::QueuePlan& plan,
                         const FinalFailure& failure, const RepublishOn& on);

// Of a hop that `next` was made of. `input`: the plan of its input, which outlasts a reload; may be null.
// `by_exchange`: the run was started under `reply_address: exchange_and_key`.
std::optional<Destination> caller_of(const NextStop& next, const config::QueuePlan* input,
                                     std::string_view reply_to, bool by_exchange = false);

}  // namespace bellhop
