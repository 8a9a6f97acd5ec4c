#include "daemon/cli/inspect/fingerprint.h"

#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/identity.h"
#include "daemon/pipeline/park.h"
#include "proto/amqp10/view.h"
#include "proto/table.h"

namespace bellhop {

uint64_t fingerprint_of(const Incoming& message) {
  uint64_t hash = identity_with(0, message.body);
  const auto header = proto::decode_content_header(message.header);
  if (!header) return identity_with(hash, message.header);
  for (size_t i = 0; i < proto::property_count; ++i) {
    if (i != proto::headers && i != proto::user_id)
      hash = identity_with(hash + i, header.value().property[i]);
  }
  proto::TableCursor cursor(header.value().header_fields());
  while (const auto field = cursor.next()) {
    const std::string_view name = field->name;
    const bool may_change = is_delivery_header(name) || name == "CC" || name == "BCC" || name == cc_header ||
                            name == bcc_header || name == user_id_header ||
                            name == proto::amqp10::original_header;
    // A sum, because the broker may sort the fields.
    if (!may_change) hash += identity_with(0, field->raw);
  }
  return hash;
}

bool MessageSet::remove(const Incoming& message) {
  return !fingerprints_.empty() && !fingerprints_.extract(fingerprint_of(message)).empty();
}

}  // namespace bellhop
