// AMQP 1.0 messages and their views. The input's first octet chooses the size of the pieces, and the second
// the relay's edits. Promised: an unchanged view gives the same bytes; a changed one gives a message that is
// read again, with the same body; a repeated view is what the conversion gives.
#include "proto/amqp10/view.h"

#include "proto/amqp10/repeated_view.h"
#include "proto/frame.h"
#include "proto/table.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto;
using namespace bellhop::proto::amqp10;
using fuzz::check;

namespace {

Buffer body_of(MessageSplitter& splitter, Bytes message, size_t piece_bytes) {
  Buffer body;
  while (!message.empty()) {
    Bytes piece = message.first(std::min(piece_bytes, message.size()));
    message = message.subspan(piece.size());
    while (!piece.empty()) put(body, splitter.take_body(piece));
  }
  return body;
}

template <typename Way>
Buffer message_from(const Buffer& view_frame, Bytes body, const Way& way) {
  Sections sections;
  const auto view = decode_content_header(whole_frame(view_frame).payload);
  check(ViewReader().from_view(sections, view.value(), way).ok());
  Buffer out;
  MessageJoiner joiner(sections);
  for (Bytes part = joiner.next(body); !part.empty(); part = joiner.next(body)) put(out, part);
  check(out.size() == sections.message_bytes());
  return out;
}

// With one byte changed, the message is converted anew or copied from the first. Either gives to_view's
// bytes.
void check_repeated(const Sections& first, Bytes message, size_t changed_at, uint8_t flipped_bits) {
  RepeatedView repeated;
  Buffer short_way, long_way, changed(message.begin(), message.end());
  check(repeated.write(short_way, 2, first, 1).ok());
  if (changed.empty()) return;
  changed[changed_at % changed.size()] ^= flipped_bits;
  MessageSplitter splitter;
  body_of(splitter, changed, changed.size());
  if (!splitter.finish()) return;
  short_way.clear();
  check(repeated.write(short_way, 3, splitter.sections(), 9).ok() ==
        to_view(long_way, 3, splitter.sections(), 9).ok());
  check(short_way == long_way);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size < 2) return 0;
  const uint8_t choice = data[1];
  const Bytes message(data + 2, size - 2);
  MessageSplitter splitter, at_once;
  Buffer body = body_of(splitter, message, size_t{1} + data[0]), frame;
  const Buffer same_body = body_of(at_once, message, size);
  check(splitter.finish().ok() == at_once.finish().ok());
  if (splitter.has_failed()) return 0;
  check(body == same_body && splitter.sections().body_bytes == body.size());
  const auto facts = to_view(frame, 1, splitter.sections(), 5);
  if (!facts) return 0;
  check_repeated(splitter.sections(), message, data[0], choice);
  const ContentHeader view = decode_content_header(whole_frame(frame).payload).value();
  check(table_is_well_formed(view.header_fields()) && mark_of(view) == 5U);
  // Only more than 1,024 data sections are not kept as they came.
  if (splitter.sections().message_bytes() == message.size())
    check(fuzz::same(message_from(frame, body, ToBroker{}), message));
  else
    check(message.size() > 1024 * 4);

  // Repeating the message's own headers sends each of them through the conversion back.
  Buffer fields, edited;
  for (TableCursor cursor(view.header_fields()); const auto field = cursor.next();) {
    if ((choice & 1) != 0) put(fields, field->raw);
  }
  put_field(fields, "x-acemq-attempt", int64_t{2});
  HeaderEdits edits;
  edits.append = fields;
  if ((choice & 2) != 0)
    edits.keep = [](const void*, std::string_view name) { return name == original_header; };
  edits.drop_type = (choice & 4) != 0;
  if (edits.drop_type) body.assign(39, 'c');
  edits.body_bytes = body.size();
  edits.drop_expiration = edits.drop_user_id = (choice & 8) != 0;
  if ((choice & 16) != 0) edits.delivery_mode = 2;
  if (!put_content_header(edited, 1, view, edits, view_frame_bytes_max)) return 0;
  const Buffer changed = (choice & 32) != 0
                             ? message_from(edited, body, ToClient{"e", "k", true})
                             : message_from(edited, body, ToBroker{"/queues/q", (choice & 64) != 0});
  MessageSplitter again;
  check(body_of(again, changed, changed.size()) == body && again.finish().ok());
  frame.clear();
  check(to_view(frame, 1, again.sections(), 0).ok() || changed.size() > 65536);
  return 0;
}
