// RabbitMQ converts a message for a worker of the other protocol, and bellhop can copy only what that worker
// got. So a start or a copy carries the fields that conversion would damage in one header, and a delivery in
// their own protocol restores those that no worker has changed (docs/wire-format.md, "Carried fields"). A
// value that the broker cannot convert at all travels as its plain form (damage.h). In 0-9-1 that needs a
// sign of AMQP 1.0 on the message, since a reader without a sidecar must get what was published. Pure.
//
//   x-bellhop-fields:  <0-9-1 properties> [ , <1.0 sections> ]      both percent-encoded
//
// Each protocol reads and writes its own part, and passes the other on. 1.0 always writes the comma.
#pragma once

#include <string_view>
#include "proto/amqp10/sections.h"
#include "proto/content_header.h"

namespace bellhop::proto::amqp10 {

inline constexpr std::string_view carried_header = "x-bellhop-fields";
// With any value: AMQP 1.0 workers may read this message. A route or the publisher sets it.
inline constexpr std::string_view amqp10_readers_header = "x-bellhop-amqp10";
inline constexpr size_t carried_bytes_max = size_t{48} * 1024;  // of each part, encoded
// Of a text that only changes its type, this much is carried to recognise it.
inline constexpr size_t carried_text_bytes = 64;

// False: put_carrying_header() would find nothing to do.
bool has_fields_to_carry(const ContentHeader& header);
// These append a header frame. False, with nothing appended: the header stays as it is, because there is
// nothing to do, or it is damaged, or the result would be too large.
bool put_carrying_header(Buffer& out, uint16_t channel, const ContentHeader& header, size_t frame_bytes_max);
bool put_restored_header(Buffer& out, uint16_t channel, const ContentHeader& header);

// The same for AMQP 1.0, in place.
void carry_sections(Sections& sections);
void restore_sections(Sections& sections);

}  // namespace bellhop::proto::amqp10
