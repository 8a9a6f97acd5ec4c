#include "proto/amqp10/repeated_view.h"

#include "proto/amqp10/field_values.h"
#include "proto/amqp10/head.h"
#include "proto/amqp10/seal.h"
#include "proto/frame.h"

namespace bellhop::proto::amqp10 {

namespace {

// Keeping a view costs a second conversion, so messages that all differ must pay for it only rarely.
constexpr uint64_t kept_one_in = 64;
constexpr size_t kept_view_bytes_max = 4096;  // there may be thousands of connections

bool are_same_between(const Sections& left, const Sections& right, size_t begin, size_t end) {
  return as_text(left.bytes).substr(begin, end - begin) == as_text(right.bytes).substr(begin, end - begin);
}

size_t offset_of(const uint8_t* at, const Buffer& whole) {
  return static_cast<size_t>(at - whole.data());
}

}  // namespace

Result<ViewFacts> RepeatedView::write(Buffer& out, uint16_t channel, const Sections& sections,
                                      uint64_t mark) {
  if (is_like_kept(sections)) {
    put_copy(out, channel, sections, mark);
    ++copies_;
    return facts_;
  }
  const size_t begin = out.size();
  auto facts = to_view(out, channel, sections, mark);
  if (facts && conversions_++ % kept_one_in == 0 && out.size() - begin <= kept_view_bytes_max) keep(sections);
  return facts;
}

// to_view() reads only the head and the footer, and copies what lies between them.
[[gnu::flatten]] bool RepeatedView::is_like_kept(const Sections& sections) const {
  const size_t end = sections.bytes.size();
  return !frame_.empty() && end == sections_.bytes.size() && sections.head_bytes == sections_.head_bytes &&
         sections.footer_bytes == sections_.footer_bytes && sections.gaps.size() == sections_.gaps.size() &&
         sections.is_body_encoded == sections_.is_body_encoded &&
         are_same_between(sections, sections_, id_at_ + id_bytes_, sections.head_bytes) &&
         are_same_between(sections, sections_, 0, id_at_) &&
         are_same_between(sections, sections_, end - sections.footer_bytes, end);
}

void RepeatedView::put_copy(Buffer& out, uint16_t channel, const Sections& sections, uint64_t mark) const {
  put(out, frame_);
  const std::span<uint8_t> frame = std::span(out).last(frame_.size());
  store_u16(&frame[1], channel);
  store_u64(&frame[proto::frame_head_bytes + 4], sections.body_bytes);
  Writer original(frame.subspan(original_at_, original_bytes(sections)));
  put_original(original, sections, mark);
  if (id_bytes_ == 0) return;
  const Bytes id = Bytes(sections.bytes).subspan(id_at_, id_bytes_);
  const std::string urn = is_id_uuid_ ? uuid_urn(id) : std::string();
  const Bytes shown = is_id_uuid_ ? as_bytes(urn) : id;
  Writer(frame.first(shown_id_end_).last(shown.size())).bytes(shown);
  write_seal(frame, sections_, facts_);
}

// Precondition: to_view() has accepted the sections.
void RepeatedView::keep(const Sections& sections) {
  sections_ = sections;
  frame_.clear();
  facts_ = to_view(frame_, 0, sections_, 0).value();
  const ContentHeader view = decode_content_header(whole_frame(frame_).payload).value();
  original_at_ = offset_of(find_original(view).value().value.subspan(4).data(), frame_);
  id_at_ = id_bytes_ = 0;
  Head head;
  if (!view.has(message_id) || !read_head(sections_, head)) return;
  const Value& id = head.properties[Properties::message_id];
  is_id_uuid_ = id.type() == Type::uuid;
  if (!is_id_uuid_ && id.type() != Type::string) return;
  id_at_ = offset_of(id.content.data(), sections_.bytes);
  id_bytes_ = id.content.size();
  shown_id_end_ = offset_of(view.property[message_id].data(), frame_) + view.property[message_id].size();
}

}  // namespace bellhop::proto::amqp10
