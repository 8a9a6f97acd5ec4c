// What `payload: read` and `none` do to headers (docs/wire-format.md, "Hop"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "config/config.h"
#include "proto/content_header.h"

namespace bellhop {

// A delivery's header for `payload: none`: an empty body, no claim headers, and bellhop-payload-size.
// Nothing: it cannot be read.
std::optional<Buffer> header_without_payload(Bytes header_payload, uint64_t payload_bytes);

// The payload of a body that is no claim, as the broker has it.
Bytes inline_payload_of(Bytes body);

// Gives a hop's header the properties that describe its input's payload: content type, content encoding, and
// the type amqp-1.0, which a claim has in a header. The result borrows from `input`.
void keep_payload_properties(proto::ContentHeader& hop, const proto::ContentHeader& input,
                             bool is_amqp10_claim);

// Why a hop's body is refused under this mode.
std::string changed_body_error(std::string_view queue, config::PayloadMode mode);

}  // namespace bellhop
