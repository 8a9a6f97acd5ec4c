#include "daemon/pipeline/header_edits.h"

#include "proto/amqp10/carried_fields.h"
#include "proto/frame.h"
#include "proto/header_json.h"

namespace bellhop {

std::string_view header_text(Bytes fields, std::string_view name) {
  const auto field = proto::find_field(fields, name);
  return field ? proto::field_string(*field).value_or(std::string_view{}) : std::string_view{};
}

void put_renamed(Buffer& fields, std::string_view name, const proto::Field& field) {
  put_shortstr(fields, name);
  put_u8(fields, static_cast<uint8_t>(field.type));
  put(fields, field.value);
}

void set_property(proto::ContentHeader& header, proto::Property which, std::string_view text,
                  Buffer& encoded) {
  encoded.clear();
  put_shortstr(encoded, text);
  header.property[which] = encoded;
  header.flags |= static_cast<uint16_t>(0x8000u >> which);
}

std::optional<Buffer> edited_header(const proto::ContentHeader& header, const proto::HeaderEdits& edits,
                                    size_t frame_bytes_max) {
  Buffer out;
  if (!proto::put_content_header(out, 1, header, edits, frame_bytes_max)) return std::nullopt;
  out.erase(out.begin(), out.begin() + static_cast<ptrdiff_t>(proto::frame_head_bytes));
  out.pop_back();  // the frame's end
  return out;
}

void add_carried_fields(Buffer& frames, size_t at, size_t frame_bytes_max) {
  const proto::Frame old = proto::split_frame(Bytes(frames).subspan(at), frames.size()).frame;
  const auto header = proto::decode_content_header(old.payload);
  Buffer frame;
  if (!header || !proto::amqp10::put_carrying_header(frame, old.channel, header.value(), frame_bytes_max))
    return;
  const auto begin = frames.begin() + static_cast<ptrdiff_t>(at);
  frames.insert(frames.erase(begin, begin + std::ssize(old.raw)), frame.begin(), frame.end());
}

void make_headers_text(Buffer& frames, size_t at, size_t frame_bytes_max) {
  const proto::Frame old = proto::whole_frame(Bytes(frames).subspan(at));
  const auto header = proto::decode_content_header(old.payload);
  if (!header) return;
  Buffer fields, frame;
  for (proto::TableCursor cursor(header.value().header_fields()); const auto field = cursor.next();) {
    auto text = proto::field_text(*field);
    if (!text) {
      constexpr size_t opening_bytes = std::string_view(R"({"v":)").size();
      Buffer alone;
      put_renamed(alone, "v", *field);
      text = proto::json_of_header_fields(alone).substr(opening_bytes);
      text->pop_back();
    }
    proto::put_field(fields, field->name, *text);
  }
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void*, std::string_view) { return false; };
  if (!proto::put_content_header(frame, old.channel, header.value(), edits, frame_bytes_max)) return;
  frames.resize(at);
  put(frames, frame);
}

Buffer fields_named(Bytes fields, bool (*is_wanted)(std::string_view name)) {
  Buffer out;
  proto::TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    if (is_wanted(field->name)) put(out, field->raw);
  }
  return out;
}

}  // namespace bellhop
