// What `result: reply` and bellhop-end do to headers (docs/wire-format.md, "Result"). Pure.
#pragma once

#include <optional>
#include "daemon/pipeline/next_stop.h"
#include "proto/content_header.h"

namespace bellhop {

// Whether a reply or a hop has bellhop-end.
bool asks_to_end(Bytes header_fields);

// Where a reply-to leads: to a queue, or to an AMQP 1.0 address. Nothing: nobody waits.
std::optional<Destination> caller_at(std::string_view reply_to);
// By direct reply-to.
bool is_direct(const Destination& caller);

// Whether the message's reply_to may be answered. A sidecar that wrote its slip without `result: reply` has
// not checked an HTTP client's.
bool is_call(Bytes header_fields);

// The headers of a run, which its caller does not get.
bool is_run_header(std::string_view name);

// Appends the input's carried fields for a hop that has dropped its correlation id, since they hold that id's
// AMQP 1.0 type.
void keep_correlation_type(Buffer& fields, const proto::ContentHeader& hop,
                           const proto::ContentHeader& input);

// Appends the header frame of the empty message that tells the input's caller of a final failure. False: it
// is too large.
bool put_failure_notice(Buffer& out, uint16_t channel, const proto::ContentHeader& input,
                        std::string_view step, std::string_view reason, size_t frame_bytes_max);

// Of a hop that `next` was made of. `input`: the plan of its input, which outlasts a reload; may be null.
std::optional<Destination> caller_of(const NextStop& next, const config::QueuePlan* input,
                                     std::string_view reply_to);

}  // namespace bellhop
