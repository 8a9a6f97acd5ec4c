#include "daemon/uploads/uploaded_claim.h"

#include <utility>

#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"

namespace bellhop {

namespace {

// The store's name and the payload's size are the same as before.
Buffer table_with_claim(Bytes old_fields, const Claim& claim) {
  Buffer fields;
  proto::TableCursor cursor(old_fields);
  while (const auto field = cursor.next()) {
    if (field->name == claim_key_header) {
      proto::put_field(fields, claim_key_header, claim.key);
    } else if (field->name == claim_xxh128_header) {
      proto::put_field(fields, claim_xxh128_header, claim.xxh128);
    } else if (field->name == claim_time_header) {
      proto::put_field(fields, claim_time_header, claim.written_at_ms);
      if (!claim.place.empty()) proto::put_field(fields, claim_place_header, claim.place);
    } else if (field->name != claim_place_header) {
      put(fields, field->raw);
    }
  }
  if (!cursor.ok()) return {};
  Buffer table;
  put_longstr(table, as_text(fields));
  return table;
}

}  // namespace

void put_uploaded_claim(SpooledPublish& publish, const Claim& claim) {
  publish.body.clear();
  put(publish.body, proto::claim_check_prefix);
  put(publish.body, as_bytes(claim.key));
  const auto header = proto::decode_content_header(publish.header);
  if (!header) return;  // the forwarder sets it aside
  HeaderRewrite rewrite(header.value());
  rewrite.body_bytes = publish.body.size();
  const Bytes fields = header.value().header_fields();
  Buffer table;
  if (publish.local && claim_headers_of(fields, publish.local->key).are_there)
    table = table_with_claim(fields, claim);
  if (!table.empty()) set_encoded(rewrite.header, proto::headers, table);
  if (auto payload = rewrite.payload()) publish.header = std::move(*payload);
}

}  // namespace bellhop
