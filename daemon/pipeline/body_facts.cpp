#include "daemon/pipeline/body_facts.h"

#include <algorithm>
#include "daemon/pipeline/fill_in.h"
#include "proto/frame.h"
#include "proto/table.h"

namespace bellhop {

namespace {

// The numbers are those of the AMQP JMS mapping. `value`: binary also for data sections.
bool fits_jms_type(int64_t jms_type, proto::amqp10::Type value) {
  using proto::amqp10::Type;
  constexpr int64_t object = 1, map = 2, bytes = 3, stream = 4, text = 5;
  return value == Type::null || jms_type == object || (jms_type == map && value == Type::map) ||
         (jms_type == bytes && value == Type::binary) || (jms_type == stream && value == Type::list) ||
         (jms_type == text && value == Type::string);
}

}  // namespace

bool BodyFacts::are_in(const proto::ContentHeader& header) {
  return has_amqp10_body(header) || proto::find_field(header.header_fields(), jms_type_header);
}

void BodyFacts::add(Bytes piece) {
  constexpr size_t start_bytes = 64;  // a descriptor, a code and a size
  put(start_, piece.first(std::min(piece.size(), start_bytes - start_.size())));
  while (!piece.empty()) splitter_.take_body(piece);
}

void BodyFacts::correct(Buffer& header_frame) {
  const proto::Frame frame = proto::whole_frame(header_frame);
  const proto::ContentHeader header = proto::decode_content_header(frame.payload).value();
  const bool is_encoded = has_amqp10_body(header) && !start_.empty() && splitter_.finish() &&
                          splitter_.sections().head_bytes == 0;
  const auto value = is_encoded ? proto::amqp10::type_of(proto::amqp10::extent_of(start_).code)
                                : proto::amqp10::Type::binary;
  proto::HeaderEdits edits;
  edits.drop_type = has_amqp10_body(header) && !is_encoded;
  if (const auto jms_type = proto::find_field(header.header_fields(), jms_type_header);
      jms_type && !fits_jms_type(proto::field_integer(*jms_type).value_or(0), value))
    edits.keep = [](const void*, std::string_view name) { return name != jms_type_header; };
  if (Buffer corrected;
      proto::put_content_header(corrected, frame.channel, header, edits, header_frame.size()))
    header_frame = std::move(corrected);
}

}  // namespace bellhop
