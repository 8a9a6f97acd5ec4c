#include "daemon/pipeline/identity.h"

#include <xxhash.h>

#include "daemon/pipeline/deaths.h"
#include "proto/amqp10/view.h"
#include "proto/table.h"

namespace bellhop {

uint64_t identity_with(uint64_t identity, Bytes more) {
  // A seed would make XXH3 derive a secret for each long input.
  return (identity ^ identity >> 32) * 0x9E3779B97F4A7C15 + XXH3_64bits(more.data(), more.size());
}

uint64_t identity_of(std::string_view vhost, const Attempt& attempt) {
  const ParsedHeader& header = attempt.header;
  uint64_t identity = identity_with(static_cast<uint64_t>(attempt.number), as_bytes(vhost));
  identity = identity_with(identity, as_bytes(attempt.queue));
  if (!header.text(proto::message_id).empty())
    return identity_with(identity, header.property[proto::message_id]);
  for (size_t i = 0; i < proto::property_count; ++i) {
    if (i != proto::headers && !header.property[i].empty())
      identity = identity_with(identity, header.property[i]);
  }
  // A sum, because the broker sorts the table when it adds its count.
  proto::TableCursor cursor(header.header_fields());
  while (const auto field = cursor.next()) {
    if (!is_delivery_header(field->name) && field->name != proto::amqp10::original_header)
      identity += identity_with(0, field->raw);
  }
  return identity;
}

}  // namespace bellhop
