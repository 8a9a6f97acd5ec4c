// Rewrites content headers, for hops, parks, retries, undos and replays. Pure.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "proto/content_header.h"
#include "proto/frame.h"
#include "proto/table.h"

namespace bellhop {

// The text of a string field; empty when there is none.
std::string_view header_text(Bytes fields, std::string_view name);

// Appends the field's value under another name.
void put_renamed(Buffer& fields, std::string_view name, const proto::Field& field);
// Sets a property to these encoded bytes, which must outlive the header. Empty: it is removed.
void set_encoded(proto::ContentHeader& header, proto::Property which, Bytes encoded);

using NameTest = std::function<bool(std::string_view name)>;

// A content header and its edits, with the storage that they need. The fields of `append` and `fields`
// replace those of their names. It borrows the original header's bytes.
struct HeaderRewrite : proto::HeaderEdits {
  explicit HeaderRewrite(const proto::ContentHeader& original, NameTest is_dropped = {})
      : header(original), drops(std::move(is_dropped)) {}

  void set(std::string_view name, const auto& value) { proto::put_field(fields, name, value); }
  void set(proto::Property which, std::string_view text);
  // These fail if the table is malformed, or the frame would be too large.
  bool put_frame(Buffer& out, uint16_t channel, size_t frame_bytes_max) const;
  std::optional<Buffer> payload(size_t frame_bytes_max = proto::broker_header_frame_bytes_max) const;

  proto::ContentHeader header;
  NameTest drops;  // may be empty
  Buffer fields;

 private:
  std::vector<std::unique_ptr<Buffer>> properties_;
};

// Gives the header frame that begins at `at` its carried fields (proto/amqp10/carried_fields.h), if it has
// any.
void add_carried_fields(Buffer& frames, size_t at, size_t frame_bytes_max);

// Makes text of each header of the frame that begins at `at` and ends `frames`: numbers and booleans as they
// are written, anything else as JSON. The frame stays as it is if it is malformed, or would be too large.
void make_headers_text(Buffer& frames, size_t at, size_t frame_bytes_max);

// Those of the fields whose names are wanted.
Buffer fields_named(Bytes fields, const NameTest& is_wanted);

}  // namespace bellhop
