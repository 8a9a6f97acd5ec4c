#include "proto/amqp10/sections.h"

#include <algorithm>
#include <utility>

namespace bellhop::proto::amqp10 {

namespace {

constexpr size_t start_bytes_max = 1024;  // of a section's descriptors, code and size
constexpr size_t data_sections_max = 1024;

bool is_body(Descriptor descriptor) {
  return descriptor >= Descriptor::data && descriptor <= Descriptor::value;
}

bool may_follow(Descriptor last, Descriptor next) {
  if (next == last) return next == Descriptor::data || next == Descriptor::sequence;
  return next > last && !(is_body(last) && is_body(next));
}

// Some libraries write null for an empty map or for no data.
bool may_hold(Descriptor section, Type content) {
  if (section == Descriptor::value || section == Descriptor::sequence) return true;
  if (section == Descriptor::header || section == Descriptor::properties) return content == Type::list;
  return content == Type::null || content == (section == Descriptor::data ? Type::binary : Type::map);
}

uint32_t end_of(const Buffer& bytes) {
  return static_cast<uint32_t>(bytes.size());
}

}  // namespace

void Sections::clear() {
  bytes.clear();
  gaps.clear();
  head_bytes = footer_bytes = 0;
  body_bytes = 0;
  is_body_encoded = false;
}

void put_data_gaps(Sections& sections, uint64_t body_bytes) {
  sections.body_bytes = body_bytes;
  do {
    const auto part = static_cast<uint32_t>(std::min<uint64_t>(body_bytes, UINT32_MAX));
    put_descriptor(sections.bytes, Descriptor::data);
    put_u8(sections.bytes, part <= UINT8_MAX ? 0xA0 : 0xB0);
    if (part <= UINT8_MAX) {
      put_u8(sections.bytes, static_cast<uint8_t>(part));
    } else {
      put_u32(sections.bytes, part);
    }
    sections.gaps.push_back({end_of(sections.bytes), part});
    body_bytes -= part;
  } while (body_bytes != 0);
}

// Flattened: every message comes here.
[[gnu::flatten]] Bytes MessageSplitter::take_body(Bytes& in) {
  while (!in.empty() && !has_failed()) {
    if (left_bytes_ == 0) {
      if (const Bytes start = take_section_start(in); !start.empty()) return start;
      continue;
    }
    const Bytes part = in.first(std::min<uint64_t>(left_bytes_, in.size()));
    in = in.subspan(part.size());
    left_bytes_ -= part.size();
    if (is_in_body_) return part;
    put(sections_.bytes, part);
  }
  in = {};
  return {};
}

// A start that is whole in `in` stays there, and is taken with its section. One that came in pieces is
// returned if it belongs to the body.
Bytes MessageSplitter::take_section_start(Bytes& in) {
  const size_t earlier_bytes = start_.size();
  const Bytes fresh = in.first(std::min(in.size(), start_bytes_max - earlier_bytes));
  if (earlier_bytes != 0) put(start_, fresh);
  const Bytes known = earlier_bytes != 0 ? Bytes(start_) : fresh;
  const Extent extent = extent_of(known);
  if (extent.status == Extent::need_more && known.size() < start_bytes_max) {
    if (earlier_bytes == 0) put(start_, fresh);
    in = {};
    return {};
  }
  if (extent.status != Extent::known || known[0] != 0) {
    fail("the message has bytes that begin no section");
    return {};
  }
  const Bytes start = known.first(extent.head_bytes);
  if (!start_section(extent, start)) return {};
  const bool is_start_of_body = is_in_body_ && sections_.is_body_encoded;
  if ((is_start_of_body || !is_in_body_) && earlier_bytes == 0) {
    left_bytes_ += start.size();
    return {};
  }
  if (!is_in_body_) put(sections_.bytes, start);
  in = in.subspan(start.size() - earlier_bytes);
  if (earlier_bytes != 0) lent_.swap(start_);  // keeps `start` valid
  start_.clear();
  return is_start_of_body ? start : Bytes{};
}

bool MessageSplitter::start_section(const Extent& extent, Bytes start) {
  Bytes rest = start.subspan(1);
  Value name;
  take_value(rest, name);
  const Descriptor section = descriptor_named(name);
  const Type content = type_of(rest[0]);
  if (section < Descriptor::header) return fail("the message has a section of an unknown kind");
  if (!may_follow(last_, section))
    return fail("the section " + std::string(name_of(section)) + " may not follow " +
                std::string(name_of(last_)));
  if (!may_hold(section, content))
    return fail("the section " + std::string(name_of(section)) + " holds a value of the wrong type");
  last_ = section;
  left_bytes_ = extent.content_bytes;
  is_in_body_ = is_body(section) && !(section == Descriptor::value && content == Type::null);
  if (is_in_body_) {
    start_body_section(start);
    return true;
  }
  if (!is_body(section)) {
    const uint64_t bytes = start.size() + left_bytes_;
    if (bytes > sections_bytes_max - sections_.head_bytes)
      return fail("the sections around the body have more than 384 KiB");
    (section == Descriptor::footer ? sections_.footer_bytes : sections_.head_bytes) +=
        static_cast<uint32_t>(bytes);
  }
  return true;
}

void MessageSplitter::start_body_section(Bytes start) {
  sections_.body_bytes += left_bytes_;
  if (last_ != Descriptor::data) {
    sections_.is_body_encoded = true;
    sections_.body_bytes += start.size();
    sections_.gaps.assign(1, {sections_.head_bytes, sections_.body_bytes});
  } else if (++data_count_ <= data_sections_max) {
    put(sections_.bytes, start);
    sections_.gaps.push_back({end_of(sections_.bytes), left_bytes_});
  } else {
    sections_.bytes.resize(sections_.head_bytes);
    sections_.gaps.clear();
    put_data_gaps(sections_, sections_.body_bytes);
  }
}

bool MessageSplitter::fail(std::string problem) {
  problem_ = std::move(problem);
  return false;
}

Result<void> MessageSplitter::finish() {
  if (!has_failed() && (left_bytes_ != 0 || !start_.empty())) fail("the message's last section is cut off");
  if (has_failed()) return Error{problem_};
  return {};
}

void MessageSplitter::clear() {
  sections_.clear();
  start_.clear();
  last_ = Descriptor::unknown;
  left_bytes_ = data_count_ = 0;
  problem_.clear();
}

Bytes MessageJoiner::next(Bytes& piece) {
  const auto& gaps = sections_->gaps;
  for (;; ++gap_, filled_bytes_ = 0) {
    const size_t end = gap_ < gaps.size() ? gaps[gap_].at : sections_->bytes.size();
    if (at_ < end || gap_ == gaps.size()) {
      const size_t begin = std::exchange(at_, end);
      return Bytes(sections_->bytes).subspan(begin, end - begin);
    }
    if (const uint64_t room = gaps[gap_].body_bytes - filled_bytes_; room != 0) {
      const Bytes part = piece.first(std::min<uint64_t>(room, piece.size()));
      piece = piece.subspan(part.size());
      filled_bytes_ += part.size();
      return part;
    }
  }
}

}  // namespace bellhop::proto::amqp10
