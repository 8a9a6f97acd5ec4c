#include "proto/header_json.h"

#include <bit>
#include <cmath>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>

#include "proto/header_json_types.h"
#include "proto/table.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

using Json = nlohmann::ordered_json;

Json named(char type, Json value) {
  for (const NamedType& each : named_types) {
    if (each.type == type) return Json::object({{std::string(each.name), std::move(value)}});
  }
  return value;
}

Json text_json(std::string_view text) {
  if (find_invalid_utf8(text) == std::string_view::npos) return std::string(text);
  return named('S', to_hex(as_bytes(text)));
}

Json integer_json(const Field& field) {
  const Json value =
      field.type == 'L' ? Json(load_u64(field.value.data())) : Json(field_integer(field).value_or(0));
  const bool is_plain = field.type == type_of_integer(value.get<int64_t>());
  return is_plain ? value : named(field.type, value);
}

Json real_json(char type, double value) {
  if (std::isnan(value)) return named(type, "NaN");
  if (std::isinf(value)) return named(type, value > 0 ? "Infinity" : "-Infinity");
  return type == 'd' ? Json(value) : named(type, value);
}

Json table_json(Bytes fields);

Json value_json(const Field& field) {
  const uint8_t* const at = field.value.data();
  switch (field.type) {
    case 't':
      return at[0] != 0;
    case 'S':
      return text_json(field_string(field).value_or(""));
    case 'x':
      return named('x', to_hex(as_bytes(field_string(field).value_or(""))));
    case 'T':
      return named('T', load_u64(at));
    case 'f':
      return real_json('f', static_cast<double>(std::bit_cast<float>(load_u32(at))));
    case 'd':
      return real_json('d', std::bit_cast<double>(load_u64(at)));
    case 'D':
      return named('D',
                   std::to_string(static_cast<int32_t>(load_u32(at + 1))) + "e-" + std::to_string(at[0]));
    case 'F':
      return table_json(field.value.subspan(4));
    case 'A': {
      Json out = Json::array();
      ArrayCursor cursor(field.value.subspan(4));
      while (const auto each = cursor.next()) out.push_back(value_json(*each));
      return out;
    }
    case 'V':
      return nullptr;
    default:
      return integer_json(field);
  }
}

// Nothing: the table is no JSON object. An object cannot say a name twice or one that is no UTF-8, and one
// with a single name that begins with a $ would be taken for a type.
std::optional<size_t> object_size_of(Bytes fields) {
  std::set<std::string_view> names;
  TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    if (find_invalid_utf8(field->name) != std::string_view::npos || !names.insert(field->name).second)
      return std::nullopt;
  }
  if (names.size() == 1 && names.begin()->starts_with('$')) return std::nullopt;
  return names.size();
}

Json table_json(Bytes fields) {
  TableCursor cursor(fields);
  if (const auto count = object_size_of(fields)) {
    // The names differ, and the object's own insertion would compare each with all before it.
    Json::object_t members;
    members.reserve(*count);
    while (const auto field = cursor.next())
      members.emplace_back(std::string(field->name), value_json(*field));
    return members;
  }
  Json pairs = Json::array();
  while (const auto field = cursor.next())
    pairs.push_back(Json::array({text_json(field->name), value_json(*field)}));
  return named('F', std::move(pairs));
}

}  // namespace

std::string json_of_header_fields(Bytes fields) {
  return table_json(fields).dump(-1, ' ', true, Json::error_handler_t::replace);
}

}  // namespace bellhop::proto
