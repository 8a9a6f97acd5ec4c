#include "proto/amqp10/seal.h"

#include <algorithm>
#include "proto/table.h"

namespace bellhop::proto::amqp10 {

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
  uint64_t digest = view.body_bytes;
  for (uint8_t which = 0; which < property_count; ++which) {
    Bytes bytes = view.property[which];
    if (bytes.empty() || (which == message_id && !had_message_id())) continue;
    if (which == headers)
      bytes =
          view.header_fields().subspan(TableCursor(view.header_fields()).next().value_or(Field{}).raw.size());
    digest = (digest * odd_factor + which) * odd_factor + std::hash<std::string_view>()(as_text(bytes));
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

}  // namespace bellhop::proto::amqp10
