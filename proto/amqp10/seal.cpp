#include "proto/amqp10/seal.h"

#include <algorithm>
#include <bit>
#include "proto/frame.h"

namespace bellhop::proto::amqp10 {

namespace {

// to_view() writes original_header first, and the relay mostly leaves it there.
[[gnu::flatten]] std::optional<Field> leading_original(Bytes fields) {
  constexpr size_t value_at = 1 + original_header.size() + 1;
  if (fields.size() < value_at + 4 || fields[0] != original_header.size() || fields[value_at - 1] != 'x' ||
      std::memcmp(&fields[1], original_header.data(), original_header.size()) != 0)
    return std::nullopt;
  const uint64_t raw_bytes = value_at + 4 + uint64_t{load_u32(&fields[value_at])};
  if (raw_bytes > fields.size()) return std::nullopt;
  return Field{original_header, 'x', fields.first(raw_bytes).subspan(value_at), fields.first(raw_bytes)};
}

}  // namespace

Seal::Seal(const ContentHeader& view, const Sections& sections, const ViewFacts& facts) {
  if (facts.former_to) return;  // its delivery is always changed
  const auto place_of = [begin = as_text(sections.bytes).data()](std::string_view text) {
    return text.empty()
               ? Place{}
               : Place{static_cast<uint32_t>(text.data() - begin), static_cast<uint32_t>(text.size())};
  };
  table_bytes_ = static_cast<uint32_t>(view.header_fields().size());
  had_message_id_ = view.has(message_id) ? 1 : 0;
  redelivered_ = facts.redelivered ? 1 : 0;
  to_ = place_of(facts.to.value_or(""));
  exchange_ = place_of(facts.exchange);
  routing_key_ = place_of(facts.routing_key);
  digest_ = digest_of(view);
}

// Of all but the first header, which holds the seal.
uint64_t Seal::digest_of(const ContentHeader& view) const {
  constexpr uint64_t odd_factor = 0x9E3779B97F4A7C15;
  uint64_t digest = 0;
  for (uint16_t left = view.flags; left != 0; left &= static_cast<uint16_t>(left - 1)) {
    const auto which = static_cast<size_t>(15 - std::countr_zero(left));
    if (which == message_id && !had_message_id()) continue;
    Bytes bytes = which == headers ? view.header_fields() : view.property[which];
    if (which == headers) bytes = bytes.subspan(leading_original(bytes).value_or(Field{}).raw.size());
    const uint64_t hash = bytes.empty()       ? 0
                          : bytes.size() == 1 ? uint64_t{1} + bytes[0]
                                              : std::hash<std::string_view>()(as_text(bytes));
    digest = (digest * odd_factor + which) * odd_factor + hash;
  }
  return digest;
}

bool Seal::fits(const ContentHeader& view) const {
  return table_bytes_ != 0 && view.header_fields().size() == table_bytes_ && digest_of(view) == digest_;
}

ViewFacts Seal::facts(const Sections& sections) const {
  const auto text_at = [all = as_text(sections.bytes)](Place place) {
    return all.substr(std::min<size_t>(place.at, all.size()), place.size);
  };
  ViewFacts facts;
  if (to_.size != 0) facts.to = text_at(to_);
  facts.exchange = text_at(exchange_);
  facts.routing_key = text_at(routing_key_);
  facts.redelivered = redelivered_ != 0;
  return facts;
}

std::optional<Field> find_original(const ContentHeader& view) {
  const auto leading = leading_original(view.header_fields());
  return leading ? leading : find_field(view.header_fields(), original_header);
}

// The seal is the end of original_header.
void write_seal(std::span<uint8_t> frame, const Sections& sections, const ViewFacts& facts) {
  const auto view = decode_content_header(whole_frame(frame).payload);
  const Seal seal(view.value(), sections, facts);
  const Bytes place = find_original(view.value()).value().raw.last(sizeof seal);
  std::memcpy(frame.data() + (place.data() - frame.data()), &seal, sizeof seal);
}

}  // namespace bellhop::proto::amqp10
