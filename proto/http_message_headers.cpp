#include <algorithm>
#include <optional>

#include "proto/http_message.h"
#include "proto/http_message_names.h"
#include "proto/itinerary.h"
#include "proto/percent.h"
#include "proto/table.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

// The ce- header of a field that is a CloudEvents attribute; empty: it is none.
std::string event_header(std::string_view field_name) {
  for (const std::string_view prefix : {event_field, event_field_old, event_prefix}) {
    if (field_name.starts_with(prefix) && is_event_attribute(field_name.substr(prefix.size())))
      return std::string(event_prefix) + std::string(field_name.substr(prefix.size()));
  }
  return {};
}

// The HTTP header that says this field by itself; nothing when it stays in Amqp-Headers.
std::optional<HttpHeader> own_header(const Field& field) {
  if (is_trace_name(field.name)) {
    const std::string text(field.type == 'S' ? field_string(field).value_or("") : "");
    if (text.empty() || !is_plain_header(text)) return std::nullopt;
    return HttpHeader{std::string(field.name), text};
  }
  std::string name = event_header(field.name);
  if (name.empty() || field.type == 'x') return std::nullopt;
  const std::string text =
      field.type == 'T' ? utc_seconds(field_integer(field).value_or(0)) : field_text(field).value_or("");
  if (text.empty() || find_invalid_utf8(text) != std::string_view::npos) return std::nullopt;
  return HttpHeader{std::move(name), header_encoded(text)};
}

void put_table(std::vector<HttpHeader>& out, Bytes fields) {
  Buffer others;
  TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    auto own = own_header(*field);
    const auto has_its_name = [&own](const HttpHeader& each) { return each.name == own->name; };
    if (own && std::none_of(out.begin(), out.end(), has_its_name))
      out.push_back(std::move(*own));
    else
      put(others, field->raw);
  }
  if (!others.empty() || fields.empty()) {
    out.push_back({std::string(http_property_names[headers]), json_of_header_fields(others)});
  }
}

}  // namespace

std::vector<HttpHeader> http_headers_of(const ContentHeader& message) {
  std::vector<HttpHeader> out;
  for (size_t at = 0; at < property_count; ++at) {
    const auto which = static_cast<Property>(at);
    if (!message.has(which)) continue;
    const Bytes value = message.property[which];
    std::string text;
    switch (which) {
      case headers:
        put_table(out, message.header_fields());
        continue;
      case delivery_mode:
      case priority:
        text = std::to_string(value[0]);
        break;
      case timestamp:
        text = std::to_string(load_u64(value.data()));
        break;
      case content_type:
      case content_encoding:
        text = message.text(which);
        if (!is_plain_header(text)) continue;  // HTTP has no way to say it
        break;
      default:
        text = header_encoded(message.text(which));
    }
    out.push_back({std::string(http_property_names[at]), std::move(text)});
  }
  return out;
}

}  // namespace bellhop::proto
