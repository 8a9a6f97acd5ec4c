#include "proto/amqp10/head.h"

#include <utility>

namespace bellhop::proto::amqp10 {

namespace {

Result<void> read_sections(Bytes rest, Head& head) {
  while (!rest.empty()) {
    Bytes raw = rest;
    Described section;
    if (!take_described(rest, section)) return Error{"a section is cut off"};
    raw = raw.first(raw.size() - rest.size());
    const Descriptor descriptor = descriptor_named(section.descriptor);
    if (descriptor >= Descriptor::header && descriptor < Descriptor::data) head.raw(descriptor) = raw;
    if (descriptor == Descriptor::header || descriptor == Descriptor::properties) {
      auto taken = take_composite(raw, descriptor == Descriptor::header ? head.header : head.properties);
      if (!taken) return taken;
      continue;
    }
    const Value& map = section.value;
    if (!is_well_formed(map)) {
      return Error{std::string(name_of(descriptor)) + ": it must be well-formed, and nested at most " +
                   std::to_string(depth_max) + " deep"};
    }
    if (descriptor == Descriptor::message_annotations) head.annotations = map;
    if (descriptor == Descriptor::application_properties) head.application_properties = map;
  }
  return {};
}

}  // namespace

Result<void> read_head(const Sections& sections, Head& head) {
  auto read = read_sections(Bytes(sections.bytes).first(sections.head_bytes), head);
  return read ? read_sections(Bytes(sections.bytes).last(sections.footer_bytes), head) : read;
}

size_t original_bytes(const Sections& sections) {
  return 8 + 4 + 4 + 1 + 4 + (4 + 8) * sections.gaps.size() + sections.bytes.size();
}

void put_original(Writer& to, const Sections& sections, uint64_t mark) {
  to.u64(mark);
  to.u32(sections.head_bytes);
  to.u32(sections.footer_bytes);
  to.u8(sections.is_body_encoded ? 1 : 0);
  to.u32(static_cast<uint32_t>(sections.gaps.size()));
  for (const Sections::Gap& gap : sections.gaps) {
    to.u32(gap.at);
    to.u64(gap.body_bytes);
  }
  to.bytes(sections.bytes);
}

std::optional<uint64_t> read_original(Bytes original, Sections& sections) {
  sections.clear();
  Reader from(original);
  const uint64_t mark = from.u64();
  sections.head_bytes = from.u32();
  sections.footer_bytes = from.u32();
  sections.is_body_encoded = from.u8() != 0;
  uint64_t last_at = sections.head_bytes;
  for (uint32_t left = from.u32(); left != 0 && from.ok(); --left) {
    const Sections::Gap gap{from.u32(), from.u64()};
    if (gap.at < std::exchange(last_at, gap.at)) return std::nullopt;
    sections.gaps.push_back(gap);
    sections.body_bytes += gap.body_bytes;
  }
  if (!from.ok() || last_at + sections.footer_bytes > from.rest().size()) return std::nullopt;
  put(sections.bytes, from.rest());
  return mark;
}

void put_edited_map(Buffer& out, Head& head, Descriptor section, const MapEdits& edits) {
  const bool is_annotations = section == Descriptor::message_annotations;
  const Value& map = is_annotations ? head.annotations : head.application_properties;
  if (edits.empty()) return put(out, head.raw(section));
  const size_t section_at = out.size();
  put_descriptor(out, section);
  const size_t begin = begin_compound(out);
  size_t count = 0;
  bool is_edited = false;
  for (Items items(map); const auto pair = items.next_pair();) {
    if (const auto key = pair->key.as_text(); key && edits.contains(*key)) {
      is_edited = true;
      continue;
    }
    put_value(out, pair->key);
    put_value(out, pair->value);
    ++count;
  }
  for (const auto& [key, encoded] : edits) {
    if (encoded.empty()) continue;
    put_value(out, is_annotations ? symbol_value(key) : string_value(key));
    put(out, encoded);
    ++count;
    is_edited = true;
  }
  if (is_edited && count != 0) return end_map(out, begin, count);
  out.resize(section_at);
  if (!is_edited) put(out, head.raw(section));
}

}  // namespace bellhop::proto::amqp10
