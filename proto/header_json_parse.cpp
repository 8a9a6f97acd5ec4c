#include <bit>
#include <limits>
#include <map>
#include <nlohmann/json.hpp>

#include "proto/header_json.h"
#include "proto/header_json_types.h"
#include "proto/json_members.h"
#include "proto/table.h"
#include "proto/text.h"

namespace bellhop::proto {

namespace {

using Json = nlohmann::ordered_json;

// Tables and arrays may be nested 64 deep (proto/table.h), each as {"$table":[[name,value]]}.
constexpr int json_depth_max = 3 * 64 + 2;

std::string shown(const Json& value) {
  std::string text = value.dump(-1, ' ', true, Json::error_handler_t::replace);
  constexpr size_t shown_bytes_max = 60;
  if (text.size() > shown_bytes_max) text = text.substr(0, shown_bytes_max) + "...";
  return text;
}

// The library's own parser compares each name of an ordered object with all before it. As there, the last of
// two equal names counts. `text`: JSON without blanks around it.
Json parsed(std::string_view text) {
  if (!is_json_object(text) && !is_json_array(text))
    return Json::parse(text.begin(), text.end(), nullptr, false);
  const std::vector<JsonMember> parts = json_members(text);
  if (is_json_array(text)) {
    Json elements = Json::array();
    for (const JsonMember& each : parts) elements.push_back(parsed(each.value));
    return elements;
  }
  Json::object_t members;
  members.reserve(parts.size());
  std::map<std::string, Json*> by_name;
  for (const JsonMember& each : parts) {
    std::string name = json_text(each.key).value_or("");
    Json*& member = by_name[name];
    if (member == nullptr) member = &members.emplace_back(std::move(name), nullptr).second;
    *member = parsed(each.value);
  }
  return members;
}

Result<std::string> bytes_of_hex(const Json& value) {
  const Error wrong{shown(value) + " is not text of two hex digits a byte"};
  if (!value.is_string()) return wrong;
  const auto& digits = value.get_ref<const std::string&>();
  Buffer bytes(digits.size() / 2);
  if (!read_hex(digits, bytes)) return wrong;
  return std::string(bytes.begin(), bytes.end());
}

template <typename Integer>
Result<void> put_integer(Buffer& out, const Json& value) {
  const bool fits = value.is_number_unsigned()
                        ? std::in_range<Integer>(value.get<uint64_t>())
                        : value.is_number_integer() && std::in_range<Integer>(value.get<int64_t>());
  if (!fits) {
    return Error{shown(value) + " is not a whole number from " +
                 std::to_string(std::numeric_limits<Integer>::min()) + " to " +
                 std::to_string(std::numeric_limits<Integer>::max())};
  }
  const auto raw =
      value.is_number_unsigned() ? value.get<uint64_t>() : static_cast<uint64_t>(value.get<int64_t>());
  for (size_t left = sizeof(Integer); left > 0; --left)
    put_u8(out, static_cast<uint8_t>(raw >> (8 * (left - 1))));
  return {};
}

Result<double> real_of(const Json& value) {
  if (value.is_number()) return value.get<double>();
  if (value == "NaN") return std::numeric_limits<double>::quiet_NaN();
  if (value == "Infinity") return std::numeric_limits<double>::infinity();
  if (value == "-Infinity") return -std::numeric_limits<double>::infinity();
  return Error{shown(value) + " is not a number, \"NaN\", \"Infinity\" or \"-Infinity\""};
}

// "125e-2" is 1.25: an octet of decimal places and 32 bits of digits.
Result<void> put_decimal(Buffer& out, const Json& value) {
  const std::string text = value.is_string() ? value.get<std::string>() : "";
  const size_t mark = text.find("e-");
  const auto digits = whole_number<int32_t>(text.substr(0, mark));
  const auto places = whole_number<uint8_t>(mark == std::string::npos ? "" : text.substr(mark + 2));
  if (!digits || !places)
    return Error{shown(value) + " is not a decimal such as \"125e-2\" (32 bits, 0 to 255 places)"};
  put_u8(out, *places);
  put_u32(out, static_cast<uint32_t>(*digits));
  return {};
}

Result<void> put_table(Buffer& out, const Json& value);

Result<void> put_named(Buffer& out, char type, const Json& value) {
  put_u8(out, static_cast<uint8_t>(type));
  switch (type) {
    case 'b':
      return put_integer<int8_t>(out, value);
    case 'B':
      return put_integer<uint8_t>(out, value);
    case 's':
      return put_integer<int16_t>(out, value);
    case 'u':
      return put_integer<uint16_t>(out, value);
    case 'I':
      return put_integer<int32_t>(out, value);
    case 'i':
      return put_integer<uint32_t>(out, value);
    case 'l':
      return put_integer<int64_t>(out, value);
    case 'L':
    case 'T':
      return put_integer<uint64_t>(out, value);
    case 'f':
    case 'd': {
      const auto real = real_of(value);
      if (!real) return Error{real.error()};
      const auto wide = std::bit_cast<uint64_t>(real.value());
      const auto narrow = std::bit_cast<uint32_t>(static_cast<float>(real.value()));
      if (type == 'd') put_u32(out, static_cast<uint32_t>(wide >> 32));
      put_u32(out, type == 'd' ? static_cast<uint32_t>(wide) : narrow);
      return {};
    }
    case 'D':
      return put_decimal(out, value);
    case 'F':
      return put_table(out, value);
    default: {
      const auto bytes = bytes_of_hex(value);
      if (!bytes) return Error{bytes.error()};
      put_longstr(out, bytes.value());
      return {};
    }
  }
}

// The type that an object with one member stands for; 0: it is a table.
Result<char> named_type(const Json& object) {
  if (object.size() != 1 || !object.begin().key().starts_with('$')) return '\0';
  for (const NamedType& each : named_types) {
    if (each.name == object.begin().key()) return each.type;
  }
  return Error{"no type is called " + shown(object.begin().key()) + "; there are " +
               joined(named_types, ", ", [](const NamedType& each) { return each.name; })};
}

// Type octet and value.
Result<void> put_value(Buffer& out, const Json& value) {
  switch (value.type()) {
    case Json::value_t::null:
      put_u8(out, 'V');
      return {};
    case Json::value_t::boolean:
      put_u8(out, 't');
      put_u8(out, value.get<bool>() ? 1 : 0);
      return {};
    case Json::value_t::string:
      put_u8(out, 'S');
      put_longstr(out, value.get_ref<const std::string&>());
      return {};
    case Json::value_t::number_float:
      return put_named(out, 'd', value);
    case Json::value_t::number_integer:
    case Json::value_t::number_unsigned: {
      const bool is_signed = !value.is_number_unsigned() || std::in_range<int64_t>(value.get<uint64_t>());
      return put_named(out, is_signed ? type_of_integer(value.get<int64_t>()) : 'l', value);
    }
    case Json::value_t::array: {
      put_u8(out, 'A');
      const size_t length_at = out.size();
      put_u32(out, 0);
      for (const Json& each : value) {
        if (auto done = put_value(out, each); !done) return done;
      }
      store_u32(out.data() + length_at, static_cast<uint32_t>(out.size() - length_at - 4));
      return {};
    }
    default: {
      const auto type = named_type(value);
      if (!type) return Error{type.error()};
      if (type.value() != '\0') return put_named(out, type.value(), value.begin().value());
      return put_named(out, 'F', value);
    }
  }
}

Result<void> put_member(Buffer& out, const std::string& name, const Json& value) {
  if (name.size() > 255) return Error{"a name of " + std::to_string(name.size()) + " bytes; AMQP allows 255"};
  put_shortstr(out, name);
  auto done = put_value(out, value);
  if (!done) return Error{shown(name) + ": " + done.error()};
  return done;
}

Result<std::string> name_of(const Json& value) {
  if (value.is_string()) return value.get<std::string>();
  if (value.is_object() && value.size() == 1 && value.begin().key() == "$string")
    return bytes_of_hex(value.begin().value());
  return Error{shown(value) + " is not a name"};
}

// An object, or an array of [name, value].
Result<void> put_fields(Buffer& out, const Json& value) {
  if (value.is_object()) {
    for (const auto& [name, member] : value.items()) {
      if (auto done = put_member(out, name, member); !done) return done;
    }
    return {};
  }
  if (!value.is_array()) return Error{shown(value) + " is neither an object nor an array of [name, value]"};
  for (const Json& pair : value) {
    if (!pair.is_array() || pair.size() != 2) return Error{shown(pair) + " is not [name, value]"};
    const auto name = name_of(pair[0]);
    if (!name) return Error{name.error()};
    if (auto done = put_member(out, name.value(), pair[1]); !done) return done;
  }
  return {};
}

Result<void> put_table(Buffer& out, const Json& value) {
  const size_t length_at = out.size();
  put_u32(out, 0);
  auto done = put_fields(out, value);
  store_u32(out.data() + length_at, static_cast<uint32_t>(out.size() - length_at - 4));
  return done;
}

}  // namespace

Result<Buffer> header_fields_of_json(std::string_view text) {
  const Error no_object{"not a JSON object such as {\"tenant\":\"acme\"}"};
  if (!is_json(text, json_depth_max)) return no_object;
  const Json value = parsed(json_compact(text));
  if (!value.is_object()) return no_object;
  const auto type = named_type(value);
  if (!type) return Error{type.error()};
  if (type.value() != '\0' && type.value() != 'F') return no_object;
  Buffer out;
  auto done = put_fields(out, type.value() == 'F' ? value.begin().value() : value);
  if (!done) return Error{done.error()};
  if (!table_is_well_formed(out)) return Error{"nested more than 64 deep"};
  return out;
}

}  // namespace bellhop::proto
