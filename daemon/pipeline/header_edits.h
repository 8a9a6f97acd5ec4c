// Small steps that parks, retries, undos and replays share when they rewrite a content header. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

// The text of a string field; empty when there is none.
std::string_view header_text(Bytes fields, std::string_view name);

// Appends the field's value under another name.
void put_renamed(Buffer& fields, std::string_view name, const proto::Field& field);
// Sets a short string property. `encoded` holds its bytes, and must outlive the header.
void set_property(proto::ContentHeader& header, proto::Property which, std::string_view text,
                  Buffer& encoded);
// The payload of the frame that proto::put_content_header writes. Nothing where that fails.
std::optional<Buffer> edited_header(const proto::ContentHeader& header, const proto::HeaderEdits& edits,
                                    size_t frame_bytes_max);

// Gives the header frame that begins at `at` its carried fields (proto/amqp10/carried_fields.h), if it has
// any.
void add_carried_fields(Buffer& frames, size_t at, size_t frame_bytes_max);

// Makes text of each header of the frame that begins at `at` and ends `frames`: numbers and booleans as they
// are written, anything else as JSON. The frame stays as it is if it is malformed, or would be too large.
void make_headers_text(Buffer& frames, size_t at, size_t frame_bytes_max);

// Those of the fields whose names are wanted.
Buffer fields_named(Bytes fields, bool (*is_wanted)(std::string_view name));

}  // namespace bellhop
