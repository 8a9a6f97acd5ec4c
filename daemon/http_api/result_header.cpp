#include "daemon/http_api/result_header.h"

#include <set>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "proto/stack_trace.h"
#include "proto/table.h"
#include "proto/utf8.h"
#include "proto/writer.h"

namespace bellhop {

using namespace proto;

namespace {

std::string reason_text(std::string_view reason) {
  std::string text = shortened_reason(reason);
  for (size_t at = find_invalid_utf8(text); at != std::string::npos; at = find_invalid_utf8(text))
    text[at] = '?';
  return text;
}

// The input's header with these fields added, and bellhop-ack.
Buffer header_with(Bytes fields, const ContentHeader& input, uint64_t delivery_tag) {
  Buffer table;
  Writer(table, 4 + fields.size()).longstr(as_text(fields));
  ContentHeader added = input;
  set_encoded(added, headers, table);
  return result_header(added, input, delivery_tag);
}

}  // namespace

Buffer result_header(const ContentHeader& request, const ContentHeader& input, uint64_t delivery_tag) {
  HeaderRewrite hop(request);
  Buffer& fields = hop.fields;
  put(fields, request.header_fields());
  std::set<std::string_view> said;
  TableCursor own(request.header_fields());
  while (const auto field = own.next()) said.insert(field->name);
  TableCursor cursor(input.header_fields());
  while (const auto field = cursor.next()) {
    if (!said.contains(field->name)) put(fields, field->raw);
  }
  put_field(fields, ack_header, static_cast<int64_t>(delivery_tag));

  for (size_t at = 0; at < property_count; ++at) {
    const auto which = static_cast<Property>(at);
    const bool is_of_body = which == content_type || which == content_encoding;
    if (!request.has(which) && !is_of_body) set_encoded(hop.header, which, input.property[at]);
  }
  set_encoded(hop.header, headers, {});
  return hop.payload(SIZE_MAX).value();
}

Buffer park_header(const ContentHeader& input, std::string_view reason, uint64_t delivery_tag,
                   std::optional<std::string_view> routing_key) {
  Buffer fields;
  put_field(fields, error_header, reason_text(reason));
  if (routing_key) put_field(fields, routing_key_header, *routing_key);
  return header_with(fields, input, delivery_tag);
}

Buffer failure_header(std::string_view reason, uint64_t delivery_tag) {
  Buffer fields;
  if (!reason.empty()) put_field(fields, reason_header, reason_text(reason));
  return header_with(fields, {}, delivery_tag);
}

}  // namespace bellhop
