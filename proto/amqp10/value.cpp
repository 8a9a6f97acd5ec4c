#include "proto/amqp10/value.h"

#include <array>

#include "proto/writer.h"

namespace bellhop::proto::amqp10 {

namespace {

constexpr uint8_t described_code = 0x00, empty_list_code = 0x45, small_ulong_code = 0x53;
constexpr size_t small_descriptor_bytes = 3;
constexpr uint8_t list8_code = 0xC0, map8_code = 0xC1, array8_code = 0xE0;
constexpr uint8_t wide_bit = 0x10;  // turns the code for a size of 1 byte into that for 4
constexpr size_t wide_head_bytes = 9;
// An array of nulls has any count in no bytes, and walking it must end.
constexpr uint32_t empty_items_max = 65535;

constexpr std::array<Type, 256> type_by_code = [] {
  std::array<Type, 256> types{};
  types[0x00] = Type::described;
  types[0x40] = Type::null;
  types[0x41] = types[0x42] = types[0x56] = Type::boolean;
  types[0x50] = Type::uint8;
  types[0x60] = Type::uint16;
  types[0x43] = types[0x52] = types[0x70] = Type::uint32;
  types[0x44] = types[0x53] = types[0x80] = Type::uint64;
  types[0x51] = Type::int8;
  types[0x61] = Type::int16;
  types[0x54] = types[0x71] = Type::int32;
  types[0x55] = types[0x81] = Type::int64;
  types[0x72] = Type::float32;
  types[0x82] = Type::float64;
  types[0x74] = types[0x84] = types[0x94] = Type::decimal;
  types[0x73] = Type::character;
  types[0x83] = Type::timestamp;
  types[0x98] = Type::uuid;
  types[0xA0] = types[0xB0] = Type::binary;
  types[0xA1] = types[0xB1] = Type::string;
  types[0xA3] = types[0xB3] = Type::symbol;
  types[0x45] = types[0xC0] = types[0xD0] = Type::list;
  types[0xC1] = types[0xD1] = Type::map;
  types[0xE0] = types[0xF0] = Type::array;
  return types;
}();

// The bytes of a fixed width, or of the size. The upper half of the code says how many (section 1.2).
size_t width_of(uint8_t code) {
  static constexpr uint8_t widths[16] = {0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 1, 4, 1, 4, 1, 4};
  return widths[code >> 4];
}
bool has_size(uint8_t code) {
  return code >= 0xA0;
}
bool has_bits(uint8_t code) {
  return code >= 0x40 && code < 0x90;
}

inline uint64_t load_bits(const uint8_t* at, size_t width) {
  if (width == 1) return *at;
  if (width == 4) return load_u32(at);
  if (width == 8) return load_u64(at);
  return width == 2 ? load_u16(at) : 0;
}

uint8_t* store_bits(uint8_t* at, uint64_t bits, size_t width) {
  for (size_t left = width; left != 0; --left) *at++ = static_cast<uint8_t>(bits >> (8 * (left - 1)));
  return at;
}

// Takes what follows a code. Precondition: the code is known, and is not that of a described value.
inline bool take_encoded(Bytes& in, uint8_t code, Value& value) {
  const size_t width = width_of(code);
  if (in.size() < width) return false;
  if (has_bits(code)) {
    value = {code, load_bits(in.data(), width), {}};
    in = in.subspan(width);
    return true;
  }
  const size_t at = has_size(code) ? width : 0, size = has_size(code) ? load_bits(in.data(), width) : width;
  if (in.size() - at < size) return false;
  value = {code, 0, in.subspan(at, size)};
  in = in.subspan(at + size);
  return true;
}

// As nearly all described values have: one descriptor, which is a ulong of one byte.
bool has_small_descriptor(Bytes in) {
  return in.size() > small_descriptor_bytes && in[0] == described_code && in[1] == small_ulong_code &&
         in[small_descriptor_bytes] != described_code;
}

// Takes any descriptors, and the code behind them.
Extent::Status take_constructor(Bytes& in, uint8_t& code) {
  for (int depth = 0; depth <= depth_max; ++depth) {
    if (in.empty()) return Extent::need_more;
    code = in[0];
    in = in.subspan(1);
    if (code != described_code) return type_of(code) == Type::unknown ? Extent::malformed : Extent::known;
    if (in.empty()) return Extent::need_more;
    const uint8_t name_code = in[0];
    if (type_of(name_code) != Type::uint64 && type_of(name_code) != Type::symbol) return Extent::malformed;
    in = in.subspan(1);
    if (Value descriptor; !take_encoded(in, name_code, descriptor)) return Extent::need_more;
  }
  return Extent::malformed;
}

bool is_well_formed_at(const Value& value, int depth) {
  if (value.type() < Type::list) return true;
  if (depth > depth_max) return false;
  if (value.type() == Type::described) return is_well_formed_at(described_of(value).value, depth + 1);
  Items items(value);
  if (items.has_empty_items()) return items.ok();
  for (Value item; items.take(item);) {
    if (item.type() >= Type::list && !is_well_formed_at(item, depth + 1)) return false;
  }
  return items.ok();
}

Value sized_value(uint8_t narrow_code, Bytes content) {
  return {content.size() <= UINT8_MAX ? narrow_code : static_cast<uint8_t>(narrow_code | wide_bit), 0,
          content};
}

void end_compound(Buffer& out, size_t begin, uint8_t narrow_code, size_t count) {
  const size_t items_bytes = out.size() - begin - wide_head_bytes;
  const size_t width = items_bytes < UINT8_MAX && count <= UINT8_MAX ? 1 : 4;
  uint8_t* at = out.data() + begin;
  *at++ = width == 1 ? narrow_code : static_cast<uint8_t>(narrow_code | wide_bit);
  at = store_bits(store_bits(at, items_bytes + width, width), count, width);
  out.erase(out.begin() + (at - out.data()), out.begin() + static_cast<ptrdiff_t>(begin + wide_head_bytes));
}

}  // namespace

Type type_of(uint8_t code) {
  return type_by_code[code];
}

Value boolean_value(bool value) {
  return {value ? uint8_t{0x41} : uint8_t{0x42}, 0, {}};
}
Value ubyte_value(uint8_t value) {
  return {0x50, value, {}};
}
Value ushort_value(uint16_t value) {
  return {0x60, value, {}};
}
Value uint_value(uint32_t value) {
  return {static_cast<uint8_t>(value == 0 ? 0x43 : value <= UINT8_MAX ? 0x52 : 0x70), value, {}};
}
Value ulong_value(uint64_t value) {
  return {static_cast<uint8_t>(value == 0 ? 0x44 : value <= UINT8_MAX ? 0x53 : 0x80), value, {}};
}
Value long_value(int64_t value) {
  if (value >= INT8_MIN && value <= INT8_MAX) return {0x55, static_cast<uint8_t>(value), {}};
  return {0x81, static_cast<uint64_t>(value), {}};
}
Value timestamp_value(int64_t since_epoch_ms) {
  return {0x83, static_cast<uint64_t>(since_epoch_ms), {}};
}
Value binary_value(Bytes bytes) {
  return sized_value(0xA0, bytes);
}
Value string_value(std::string_view text) {
  return sized_value(0xA1, as_bytes(text));
}
Value symbol_value(std::string_view text) {
  return sized_value(0xA3, as_bytes(text));
}

Value encoded_value(Bytes encoded) {
  Value value;
  return take_value(encoded, value) ? value : Value{};
}

[[gnu::flatten]] bool take_value(Bytes& in, Value& value) {
  if (in.empty() || type_of(in[0]) == Type::unknown) return false;
  Bytes rest = in.subspan(1);
  if (in[0] != described_code) {
    if (!take_encoded(rest, in[0], value)) return false;
    in = rest;
    return true;
  }
  const Extent extent = extent_of(in);
  const size_t size = extent.head_bytes + extent.content_bytes;
  if (extent.status != Extent::known || size > in.size()) return false;
  value = {described_code, 0, rest.first(size - 1)};
  in = in.subspan(size);
  return true;
}

[[gnu::noinline]] bool is_well_formed(const Value& value) {
  return is_well_formed_at(value, 1);
}

[[gnu::flatten]] Extent extent_of(Bytes in) {
  Extent extent;
  Bytes rest = has_small_descriptor(in) ? in.subspan(small_descriptor_bytes) : in;
  extent.status = take_constructor(rest, extent.code);
  if (extent.status != Extent::known) return extent;
  extent.head_bytes = in.size() - rest.size();
  extent.content_bytes = width_of(extent.code);
  if (!has_size(extent.code)) return extent;
  const size_t width = width_of(extent.code);
  if (rest.size() < width) return {};
  extent.head_bytes += width;
  extent.content_bytes = load_bits(rest.data(), width);
  return extent;
}

Described described_of(const Value& value) {
  Described described;
  Bytes rest = value.content;
  if (value.code == described_code && take_value(rest, described.descriptor))
    take_value(rest, described.value);
  return described;
}

[[gnu::flatten]] bool take_described(Bytes& in, Described& described) {
  if (has_small_descriptor(in)) {
    Bytes rest = in.subspan(small_descriptor_bytes);
    if (!take_value(rest, described.value)) return false;
    described.descriptor = {small_ulong_code, in[2], {}};
    in = rest;
    return true;
  }
  Value value;
  if (!take_value(in, value)) return false;
  described = described_of(value);
  return true;
}

Items::Items(const Value& compound) {
  if (compound.code < list8_code) return;
  const size_t width = width_of(compound.code);
  ok_ = compound.content.size() >= width;
  if (!ok_) return;
  left_ = static_cast<uint32_t>(load_bits(compound.content.data(), width));
  rest_ = compound.content.subspan(width);
  if (compound.type() == Type::map) ok_ = left_ % 2 == 0;
  // Some libraries write an empty array without a code for its items.
  if (compound.type() != Type::array || (left_ == 0 && rest_.empty())) return;
  ok_ = take_constructor(rest_, item_code_) == Extent::known &&
        (!has_empty_items() || (left_ <= empty_items_max && rest_.empty()));
}

bool Items::has_empty_items() const {
  return item_code_ != 0 && width_of(item_code_) == 0;
}

[[gnu::flatten]] bool Items::take(Value& item) {
  if (!ok_ || left_ == 0) {
    ok_ = ok_ && rest_.empty();
    return false;
  }
  --left_;
  ok_ = item_code_ == 0 ? take_value(rest_, item) : take_encoded(rest_, item_code_, item);
  return ok_;
}

std::optional<Value> Items::next() {
  std::optional<Value> item(std::in_place);
  if (!take(*item)) item.reset();
  return item;
}

std::optional<Pair> Items::next_pair() {
  std::optional<Pair> pair(std::in_place);
  if (!take(pair->key) || !take(pair->value)) pair.reset();
  return pair;
}

Value find_in_map(const Value& map, std::string_view key) {
  if (map.type() != Type::map) return {};
  Items items(map);
  while (const auto pair = items.next_pair()) {
    if (pair->key.as_text() == key) return pair->value;
  }
  return {};
}

size_t encoded_bytes(const Value& value) {
  return 1 + (has_bits(value.code) || has_size(value.code) ? width_of(value.code) : 0) + value.content.size();
}

uint8_t* store_value(uint8_t* at, const Value& value) {
  *at++ = value.code;
  if (has_bits(value.code)) return store_bits(at, value.bits, width_of(value.code));
  if (has_size(value.code)) at = store_bits(at, value.content.size(), width_of(value.code));
  return std::ranges::copy(value.content, at).out;
}

void put_value(Buffer& out, const Value& value) {
  store_value(Writer(out, encoded_bytes(value)).at(), value);
}

size_t begin_compound(Buffer& out) {
  out.resize(out.size() + wide_head_bytes);
  return out.size() - wide_head_bytes;
}

void end_list(Buffer& out, size_t begin, size_t item_count) {
  if (item_count != 0) return end_compound(out, begin, list8_code, item_count);
  out.resize(begin);
  put_u8(out, empty_list_code);
}

void end_map(Buffer& out, size_t begin, size_t pair_count) {
  end_compound(out, begin, map8_code, 2 * pair_count);
}

void put_map(Buffer& out, std::initializer_list<Pair> pairs) {
  const size_t begin = begin_compound(out);
  for (const Pair& pair : pairs) {
    put_value(out, pair.key);
    put_value(out, pair.value);
  }
  end_map(out, begin, pairs.size());
}

void put_array(Buffer& out, Type item_type, std::span<const Value> items) {
  const size_t begin = begin_compound(out);
  put_u8(out, item_type == Type::map ? 0xD1 : item_type == Type::symbol ? 0xB3 : 0xB1);
  for (const Value& item : items) {
    // All items share the wide code, so a narrow map's count grows to 4 bytes.
    const size_t padding = item.code == map8_code ? 3 : 0;
    put_u32(out, static_cast<uint32_t>(padding + item.content.size()));
    out.resize(out.size() + padding);
    put(out, item.content);
  }
  end_compound(out, begin, array8_code, items.size());
}

}  // namespace bellhop::proto::amqp10
