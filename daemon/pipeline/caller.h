// What `result: reply` and bellhop-end do to headers (docs/wire-format.md, "Result"). Pure.
#pragma once

#include <optional>
#include "daemon/pipeline/next_stop.h"
#include "proto/content_header.h"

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

// For a hop that gets its input's address. Appends the input's acemq-reply-to, unless the hop has one of its
// own. Appends its carried fields if the hop has dropped the correlation id, since they hold that id's
// AMQP 1.0 type.
void keep_address_fields(Buffer& fields, const proto::ContentHeader& hop, const proto::ContentHeader& input);

// A call's header for a step that hides_reply_to(): the address is in bellhop-reply-to, and nowhere else.
// Nothing: it stays as it is.
std::optional<Buffer> with_hidden_reply_to(Bytes header_payload);

// Appends the content of the message that tells the input's caller of a final failure at the step of `plan`.
// False: its header is too large.
bool put_failure_notice(Buffer& out, uint16_t channel, const proto::ContentHeader& input,
                        const config::QueuePlan& plan, std::string_view reason, size_t frame_bytes_max);

// Of a hop that `next` was made of. `input`: the plan of its input, which outlasts a reload; may be null.
// `by_exchange`: the run was started under `reply_address: exchange_and_key`.
std::optional<Destination> caller_of(const NextStop& next, const config::QueuePlan* input,
                                     std::string_view reply_to, bool by_exchange = false);

}  // namespace bellhop
