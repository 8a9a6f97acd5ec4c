#include "proto/http_message.h"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <optional>
#include <set>

#include "proto/http_message_names.h"
#include "proto/method.h"
#include "proto/percent.h"
#include "proto/table.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

constexpr size_t text_bytes_max = 255;
constexpr uint64_t expiration_ms_max = 315'360'000'000;  // RabbitMQ's: ten years

bool begins_with(std::string_view name, std::string_view prefix) {
  return equals_ignoring_case(name.substr(0, prefix.size()), prefix);
}

std::optional<Property> property_called(std::string_view name) {
  for (size_t at = 0; at < http_property_names.size(); ++at) {
    if (equals_ignoring_case(name, http_property_names[at])) return static_cast<Property>(at);
  }
  for (size_t at = 0; at < encoded_content_names.size(); ++at) {
    if (equals_ignoring_case(name, encoded_content_names[at])) return static_cast<Property>(at);
  }
  return std::nullopt;
}

Result<uint64_t> number(std::string_view text, uint64_t min, uint64_t max) {
  const auto value = whole_number<uint64_t>(text);
  if (value && *value >= min && *value <= max) return *value;
  return Error{"'" + std::string(text) + "' is not a whole number from " + std::to_string(min) + " to " +
               std::to_string(max)};
}

// Any bytes may be written with %, since a message may have them. HTTP's own headers know no %.
Result<std::string> text_of(const HttpHeader& header) {
  if (!begins_with(header.name, "Amqp-")) {
    if (!is_plain_header(header.value)) return Error{"it has other characters than printable ASCII"};
    return header.value;
  }
  if (find_invalid_utf8(header.value) != std::string_view::npos) return Error{"it is not UTF-8"};
  return percent_decoded(header.value);
}

// CloudEvents' HTTP binding, section 3.1.3.2: quoted strings are undone before the percent-encoding. A quote
// that nothing closes is text.
std::string unquoted(std::string_view value) {
  std::string out;
  bool is_quoted = false;
  for (size_t at = 0; at < value.size(); ++at) {
    if (value[at] == '"') {
      is_quoted = !is_quoted;
      continue;
    }
    if (is_quoted && value[at] == '\\' && at + 1 < value.size()) ++at;
    out += value[at];
  }
  return is_quoted ? std::string(value) : out;
}

// The encoded property as it stands in a content header, but the headers table without its length.
Result<Buffer> encoded(Property which, const HttpHeader& header) {
  const std::string_view value = header.value;
  Buffer out;
  switch (which) {
    case headers:
      return header_fields_of_json(value);
    case delivery_mode:
    case priority: {
      const auto octet = number(value, 0, 255);
      if (!octet) return Error{octet.error()};
      put_u8(out, static_cast<uint8_t>(octet.value()));
      return out;
    }
    case timestamp: {
      const auto seconds = number(value, 0, std::numeric_limits<uint64_t>::max());
      if (!seconds) return Error{seconds.error() + " (seconds since 1970)"};
      out.resize(8);
      store_u64(out.data(), seconds.value());
      return out;
    }
    case expiration:  // RabbitMQ takes a plus sign
      if (const auto ms = number(value.substr(value.starts_with('+') ? 1 : 0), 0, expiration_ms_max); !ms)
        return Error{ms.error() + " (milliseconds)"};
      [[fallthrough]];
    default: {
      const auto text = text_of(header);
      if (!text) return Error{text.error()};
      if (text.value().size() > text_bytes_max)
        return Error{"it has " + std::to_string(text.value().size()) + " bytes; AMQP allows 255"};
      put_shortstr(out, text.value());
      return out;
    }
  }
}

// The field of the headers table that an HTTP header stands for which is no property's; empty: none.
Result<std::string> field_called(std::string_view http_name) {
  const bool is_event = begins_with(http_name, event_prefix);
  if (!is_event && !begins_with(http_name, "trace")) return std::string();
  std::string name = lower_case(http_name);
  if (!is_event) return is_trace_name(name) ? name : std::string();
  name.erase(0, event_prefix.size());
  if (!is_event_attribute(name))
    return Error{"a CloudEvents attribute has only letters and digits in its name"};
  if (event_field.size() + name.size() > text_bytes_max)
    return Error{"the name is too long: AMQP allows 255 bytes, with " + std::string(event_field)};
  return std::string(event_field) + name;
}

// What the headers of one request have said so far.
class Message {
 public:
  Result<void> take(const HttpHeader& header);
  Buffer to_content_header(uint64_t body_bytes);

 private:
  Result<void> take_field(const HttpHeader& header);

  std::array<std::optional<Buffer>, property_count> property_;
  std::set<std::pair<Property, bool>> said_;     // true: by a header of HTTP's own
  std::vector<HttpHeader> fields_;               // named as in the headers table
  std::map<std::string, size_t> field_indexes_;  // by name
};

Result<void> Message::take(const HttpHeader& header) {
  if (const auto which = property_called(header.name)) {
    // Amqp-Content-Type outranks Content-Type, which many clients add by themselves.
    const bool is_plain = !begins_with(header.name, "Amqp-");
    if (!said_.emplace(*which, is_plain).second) return Error{"it is there twice"};
    if (is_plain && property_[*which]) return {};
    auto value = encoded(*which, header);
    if (!value) return Error{value.error()};
    property_[*which] = std::move(value.value());
    return {};
  }
  if (!begins_with(header.name, "Amqp-")) return take_field(header);
  std::string allowed;
  for (const std::string_view each : http_property_names) {
    if (each.starts_with("Amqp-")) allowed += (allowed.empty() ? "" : ", ") + std::string(each);
  }
  for (const std::string_view each : encoded_content_names) allowed += ", " + std::string(each);
  return Error{"no property is called so; there are " + allowed};
}

Result<void> Message::take_field(const HttpHeader& header) {
  auto name = field_called(header.name);
  if (!name) return Error{name.error()};
  if (name.value().empty()) return {};
  auto text = is_trace_name(name.value()) ? Result<std::string>(header.value)
                                          : percent_decoded(unquoted(header.value));
  if (!text) return Error{text.error()};
  if (find_invalid_utf8(text.value()) != std::string_view::npos) return Error{"it is not UTF-8"};
  const auto [known, is_new] = field_indexes_.emplace(name.value(), fields_.size());
  if (is_new) {
    fields_.push_back({std::move(name.value()), std::move(text.value())});
    return {};
  }
  if (name.value() != "tracestate") return Error{"it is there twice"};
  // W3C Trace Context, section 3.3.1: several tracestate fields are one list.
  std::string& list = fields_[known->second].value;
  if (!list.empty() && !text.value().empty()) list += ',';
  list += text.value();
  return {};
}

Buffer Message::to_content_header(uint64_t body_bytes) {
  if (!fields_.empty()) {
    Buffer& table = property_[headers] ? *property_[headers] : property_[headers].emplace();
    std::set<std::string> said;
    TableCursor cursor(table);
    while (const auto field = cursor.next()) said.emplace(field->name);
    // What Amqp-Headers says itself counts: tracing libraries add their header to every request.
    for (const HttpHeader& each : fields_) {
      if (!said.contains(each.name)) put_field(table, each.name, each.value);
    }
  }
  Buffer out(header_fixed_bytes);
  uint16_t flags = 0;
  for (size_t at = 0; at < property_count; ++at) {
    if (!property_[at]) continue;
    flags |= static_cast<uint16_t>(0x8000u >> at);
    if (at == headers) put_u32(out, static_cast<uint32_t>(property_[at]->size()));
    put(out, *property_[at]);
  }
  store_u16(out.data(), class_basic);
  store_u64(out.data() + header_body_bytes_at, body_bytes);
  store_u16(out.data() + header_fixed_bytes - 2, flags);
  return out;
}

}  // namespace

bool is_event_attribute(std::string_view name) {
  return !name.empty() &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789") == std::string_view::npos;
}

bool is_content_coding(std::string_view encoding) {
  constexpr std::array<std::string_view, 5> codings{"gzip", "x-gzip", "deflate", "br", "zstd"};
  while (true) {
    const size_t comma = encoding.find(',');
    const std::string_view first = encoding.substr(0, comma);
    if (std::none_of(codings.begin(), codings.end(),
                     [&](auto each) { return equals_ignoring_case(first, each); }))
      return false;
    if (comma == std::string_view::npos) return true;
    encoding.remove_prefix(std::min(encoding.find_first_not_of(' ', comma + 1), encoding.size()));
  }
}

Result<Buffer> content_header_of_http(std::span<const HttpHeader> request, uint64_t body_bytes) {
  Message message;
  for (const HttpHeader& each : request) {
    if (auto done = message.take(each); !done) return Error{each.name + ": " + done.error()};
  }
  return message.to_content_header(body_bytes);
}

}  // namespace bellhop::proto
