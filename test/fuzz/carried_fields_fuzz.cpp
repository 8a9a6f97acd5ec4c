// Carried fields. The input is taken as a message of each protocol, and as the part that a message carries.
// Promised: whatever is carried or restored can be read again, and a copy has no value that closes a
// consumer.
#include "proto/amqp10/carried_fields.h"

#include "proto/amqp10/damage.h"
#include "proto/amqp10/head.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/percent.h"
#include "proto/table.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto;
using namespace bellhop::proto::amqp10;
using fuzz::check;

namespace {

ContentHeader checked_header(const Buffer& frame) {
  const auto header = decode_content_header(whole_frame(frame).payload);
  check(header && table_is_well_formed(header.value().header_fields()));
  return header.value();
}

void try_headers(Bytes fields) {
  HeaderEdits edits;
  edits.append = fields;
  Buffer frame, carrying, restored;
  if (!table_is_well_formed(fields) ||
      !put_content_header(frame, 1, {}, edits, broker_header_frame_bytes_max))
    return;
  if (put_carrying_header(carrying, 1, checked_header(frame), broker_header_frame_bytes_max)) {
    check(has_fields_to_carry(checked_header(frame)));
    frame = carrying;
  }
  if (put_restored_header(restored, 1, checked_header(frame))) checked_header(restored);
}

void try_sections(Bytes message) {
  MessageSplitter splitter;
  while (!message.empty()) splitter.take_body(message);
  if (Head head; !splitter.finish() || !read_head(splitter.sections(), head)) return;
  Sections sections = splitter.sections();
  carry_sections(sections);
  Head copy, restored;
  check(read_head(sections, copy).ok());
  for (Items items(copy.application_properties); const auto pair = items.next_pair();)
    check(!pair->key.as_text() || damage_of(pair->value) != Damage::fatal);
  for (Items items(copy.annotations); const auto pair = items.next_pair();)
    check(!pair->key.as_text() || !pair->value.is_null());
  restore_sections(sections);
  check(read_head(sections, restored).ok() && sections.body_bytes == splitter.sections().body_bytes);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const Bytes input(data, size);
  try_headers(input);
  try_sections(input);

  const std::string part = percent_encoded(as_text(input));
  Buffer fields, message;
  put_field(fields, carried_header, part + ",");
  try_headers(fields);
  Head none;
  MapEdits annotations;
  put_value(annotations[std::string(carried_header)], string_value("," + part));
  put_edited_map(message, none, Descriptor::message_annotations, annotations);
  try_sections(message);
  return 0;
}
