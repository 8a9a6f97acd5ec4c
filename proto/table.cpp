#include "proto/table.h"

#include <array>
#include <charconv>
#include <limits>

#include "proto/text.h"
#include "proto/writer.h"

namespace bellhop::proto {

namespace {

constexpr size_t malformed = std::numeric_limits<size_t>::max();
constexpr int depth_max = 64;

// By type octet. 0: the type has no value (V), says its length itself, or is unknown.
constexpr std::array<uint8_t, 256> fixed_value_bytes = [] {
  std::array<uint8_t, 256> sizes{};
  sizes['t'] = sizes['b'] = sizes['B'] = 1;
  sizes['s'] = sizes['u'] = 2;
  sizes['I'] = sizes['i'] = sizes['f'] = 4;
  sizes['D'] = 5;
  sizes['l'] = sizes['L'] = sizes['d'] = sizes['T'] = 8;
  return sizes;
}();

bool is_walkable(Bytes bytes, bool is_table, int depth);

// The size of the value that `rest` starts with, which is at nesting level `depth` (1 in the outermost
// table).
size_t value_bytes(char type, Bytes rest, int depth) {
  if (type != 'S' && type != 'x' && type != 'A' && type != 'F') {
    const size_t size = fixed_value_bytes[static_cast<uint8_t>(type)];
    return rest.size() < size || (size == 0 && type != 'V') ? malformed : size;
  }
  if (rest.size() < 4) return malformed;
  const size_t content = load_u32(rest.data());
  if (rest.size() - 4 < content) return malformed;
  if ((type == 'A' || type == 'F') && !is_walkable(rest.subspan(4, content), type == 'F', depth + 1))
    return malformed;
  return 4 + content;
}

// Whether the content of a table (named values) or of an array (values) is well-formed. Every byte is looked
// at once, whatever the nesting, and the recursion ends at depth_max.
bool is_walkable(Bytes bytes, bool is_table, int depth) {
  if (depth > depth_max) return false;
  while (!bytes.empty()) {
    size_t type_at = 0;
    if (is_table) type_at = size_t{1} + bytes[0];
    if (bytes.size() <= type_at) return false;
    const Bytes rest = bytes.subspan(type_at + 1);
    const size_t size = value_bytes(static_cast<char>(bytes[type_at]), rest, depth);
    if (size == malformed) return false;
    bytes = rest.subspan(size);
  }
  return true;
}

std::optional<int64_t> fitting(uint64_t value) {
  if (value > static_cast<uint64_t>(std::numeric_limits<int64_t>::max())) return std::nullopt;
  return static_cast<int64_t>(value);
}

}  // namespace

std::optional<int64_t> decimal_integer(std::string_view text) {
  text = trimmed(text);
  if (text.size() > 1 && text[0] == '+' && text[1] != '-') text.remove_prefix(1);
  return whole_number<int64_t>(text);
}

template <bool has_names>
std::optional<Field> FieldCursor<has_names>::next_of_any_type() {
  const size_t type_at = has_names ? size_t{1} + rest_[0] : 0, value_at = type_at + 1;
  const size_t size = rest_.size() < value_at
                          ? malformed
                          : value_bytes(static_cast<char>(rest_[type_at]), rest_.subspan(value_at), 1);
  ok_ = size != malformed;
  if (!ok_) return std::nullopt;
  return take(type_at, size);
}
template class FieldCursor<true>;
template class FieldCursor<false>;

bool table_is_well_formed(Bytes fields) {
  return is_walkable(fields, true, 1);
}

std::optional<std::string_view> field_string(const Field& field) {
  if ((field.type != 'S' && field.type != 'x') || field.value.size() < 4) return std::nullopt;
  return as_text(field.value.subspan(4));
}

std::optional<int64_t> field_integer(const Field& field) {
  const uint8_t* at = field.value.data();
  switch (field.type) {
    case 't':
      return at[0] != 0 ? 1 : 0;
    case 'b':
      return static_cast<int8_t>(at[0]);
    case 'B':
      return at[0];
    case 's':
      return static_cast<int16_t>(load_u16(at));
    case 'u':
      return load_u16(at);
    case 'I':
      return static_cast<int32_t>(load_u32(at));
    case 'i':
      return load_u32(at);
    case 'l':
      return static_cast<int64_t>(load_u64(at));
    case 'L':
    case 'T':
      return fitting(load_u64(at));
    case 'S':
      return decimal_integer(as_text(field.value.subspan(4)));
    default:
      return std::nullopt;
  }
}

std::optional<std::string_view> field_text(const Field& field, FieldDigits& digits) {
  const auto decimal = [&digits](auto value) {
    return std::string_view(digits.data(),
                            std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr);
  };
  if (const auto text = field_string(field)) return text;
  if (field.type == 't') return field.value[0] != 0 ? "true" : "false";
  if (field.type == 'L' || field.type == 'T') return decimal(load_u64(field.value.data()));
  if (const auto value = field_integer(field)) return decimal(*value);
  return std::nullopt;
}

std::optional<std::string> field_text(const Field& field) {
  FieldDigits digits;
  return std::optional<std::string>(field_text(field, digits));
}

void put_field(Buffer& out, std::string_view name, std::string_view text) {
  name = shortstr_cut(name);
  Writer to(out, 1 + name.size() + 1 + 4 + text.size());
  to.shortstr(name);
  to.u8('S');
  to.longstr(text);
}

void put_field(Buffer& out, std::string_view name, int64_t value) {
  name = shortstr_cut(name);
  Writer to(out, 1 + name.size() + 1 + 8);
  to.shortstr(name);
  to.u8('l');
  to.u64(static_cast<uint64_t>(value));
}

void put_bool_field(Buffer& out, std::string_view name, bool value) {
  put_shortstr(out, name);
  put_u8(out, 't');
  put_u8(out, value ? 1 : 0);
}

void put_timestamp_field(Buffer& out, std::string_view name, uint64_t since_epoch_s) {
  put_shortstr(out, name);
  put_u8(out, 'T');
  Writer(out, 8).u64(since_epoch_s);
}

void put_table_field(Buffer& out, std::string_view name, Bytes fields) {
  put_shortstr(out, name);
  put_u8(out, 'F');
  put_longstr(out, as_text(fields));
}

}  // namespace bellhop::proto
