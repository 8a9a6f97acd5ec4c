#include "daemon/pipeline/header_edits.h"

#include "proto/amqp10/carried_fields.h"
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

void set_encoded(proto::ContentHeader& header, proto::Property which, Bytes encoded) {
  const unsigned bit = 0x8000u >> which;
  header.property[which] = encoded;
  header.flags = static_cast<uint16_t>(encoded.empty() ? header.flags & ~bit : header.flags | bit);
}

void HeaderRewrite::set(proto::Property which, std::string_view text) {
  Buffer& encoded = *properties_.emplace_back(std::make_unique<Buffer>());
  put_shortstr(encoded, text);
  set_encoded(header, which, encoded);
}

bool HeaderRewrite::put_frame(Buffer& out, uint16_t channel, size_t frame_bytes_max) const {
  HeaderEdits edits = static_cast<const HeaderEdits&>(*this);
  Buffer both;
  if (append.empty()) {
    edits.append = fields;
  } else if (!fields.empty()) {
    put(both, append);
    put(both, fields);
    edits.append = both;
  }
  edits.keep_context = this;
  if (drops || !edits.append.empty()) {
    edits.keep = [](const void* context, std::string_view name) {
      const auto& self = *static_cast<const HeaderRewrite*>(context);
      return !(self.drops && self.drops(name)) && !proto::find_field(self.append, name) &&
             (self.fields.empty() || !proto::find_field(self.fields, name));
    };
  }
  return proto::put_content_header(out, channel, header, edits, frame_bytes_max);
}

std::optional<Buffer> HeaderRewrite::payload(size_t frame_bytes_max) const {
  Buffer out;
  if (!put_frame(out, 1, frame_bytes_max)) return std::nullopt;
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
  HeaderRewrite texts(header.value(), [](std::string_view) { return true; });
  for (proto::TableCursor cursor(header.value().header_fields()); const auto field = cursor.next();) {
    auto text = proto::field_text(*field);
    if (!text) {
      constexpr size_t opening_bytes = std::string_view(R"({"v":)").size();
      Buffer alone;
      put_renamed(alone, "v", *field);
      text = proto::json_of_header_fields(alone).substr(opening_bytes);
      text->pop_back();
    }
    texts.set(field->name, *text);
  }
  Buffer frame;
  if (!texts.put_frame(frame, old.channel, frame_bytes_max)) return;
  frames.resize(at);
  put(frames, frame);
}

Buffer fields_named(Bytes fields, const NameTest& is_wanted) {
  Buffer out;
  proto::TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    if (is_wanted(field->name)) put(out, field->raw);
  }
  return out;
}

}  // namespace bellhop
