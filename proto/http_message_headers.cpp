#include <optional>
#include <set>

#include "proto/base64.h"
#include "proto/http_message.h"
#include "proto/http_message_names.h"
#include "proto/itinerary.h"
#include "proto/percent.h"
#include "proto/table.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

// CloudEvents' HTTP binding, section 3.1.1, forbids this header: Content-Type stands for the attribute.
constexpr std::string_view event_content_type = "ce-datacontenttype";

// CloudEvents' HTTP binding, section 3.1.3.2, also wants quotes encoded. Inner blanks stay, as its current
// text allows: every reader takes them so, and the JavaScript SDK would not decode %20.
std::string event_encoded(std::string_view text) {
  std::string out;
  for (const char c : header_encoded(text)) out += c == '"' ? "%22" : std::string(1, c);
  return out;
}

// The ce- header of a field that is a CloudEvents attribute; empty: it is none.
std::string event_header(std::string_view field_name) {
  for (const std::string_view prefix : {event_field, event_field_old, event_prefix}) {
    if (field_name.starts_with(prefix) && is_event_attribute(field_name.substr(prefix.size())))
      return std::string(event_prefix) + std::string(field_name.substr(prefix.size()));
  }
  return {};
}

// An attribute's canonical string, as CloudEvents' type system has it; empty: it has none.
std::string event_text(const Field& field) {
  if (field.type == 'T') return utc_seconds(field_integer(field).value_or(0));
  if (field.type == 'x') return padded_base64(as_bytes(field_string(field).value_or("")));
  return field_text(field).value_or("");
}

// The attribute datacontenttype, if it can be a Content-Type; else empty.
std::string content_type_of_event(Bytes fields) {
  TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    if (field->type != 'S' || event_header(field->name) != event_content_type) continue;
    const std::string_view text = field_string(*field).value_or("");
    if (text.size() <= 255 && is_plain_header(text)) return std::string(text);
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
  if (name.empty() || name == event_content_type) return std::nullopt;
  // Sent back, it would get the longest prefix.
  if (name.size() - event_prefix.size() + event_field.size() > 255) return std::nullopt;
  const std::string text = event_text(field);
  if (text.empty() || find_invalid_utf8(text) != std::string_view::npos) return std::nullopt;
  return HttpHeader{std::move(name), event_encoded(text)};
}

void put_table_as_headers(std::vector<HttpHeader>& out, Bytes fields) {
  Buffer others;
  std::set<std::string> names;
  TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    auto own = own_header(*field);
    if (own && names.insert(own->name).second)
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
  if (!message.has(content_type) && message.has(headers)) {
    if (std::string type = content_type_of_event(message.header_fields()); !type.empty())
      out.push_back({std::string(http_property_names[content_type]), std::move(type)});
  }
  for (size_t at = 0; at < property_count; ++at) {
    const auto which = static_cast<Property>(at);
    if (!message.has(which)) continue;
    const Bytes value = message.property[which];
    std::string text;
    switch (which) {
      case headers:
        put_table_as_headers(out, message.header_fields());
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
        if (!text.empty() && is_plain_header(text)) break;
        out.push_back({std::string(encoded_content_names[at]), header_encoded(text)});
        continue;
      default:
        text = header_encoded(message.text(which));
    }
    out.push_back({std::string(http_property_names[at]), std::move(text)});
  }
  return out;
}

}  // namespace bellhop::proto
