// The type system of AMQP 1.0 (specification part 1). A value is read without copying and keeps its format
// code, so writing it gives the same bytes again.
//
//   fixed width      | code | 0, 1, 2, 4, 8 or 16 bytes |
//   variable width   | code | size | bytes |                         size and count have 1 or 4 bytes
//   list, map        | code | size | count | values |
//   array            | code | size | count | code | values without their code |
//   described        |  00  | descriptor: a ulong or a symbol | value |
#pragma once

#include <optional>

#include "proto/bytes.h"

namespace bellhop::proto::amqp10 {

inline constexpr int depth_max = 32;  // of lists, maps, arrays and described values within each other

enum class Type : uint8_t {
  unknown,
  null,
  boolean,
  uint8,
  uint16,
  uint32,
  uint64,
  int8,
  int16,
  int32,
  int64,
  float32,
  float64,
  decimal,
  character,
  timestamp,
  uuid,
  binary,
  string,
  symbol,
  list,
  map,
  array,
  described
};

Type type_of(uint8_t code);

// Borrows its content. The default is null, which also stands for an absent field.
struct Value {
  uint8_t code = 0x40;
  uint64_t bits = 0;  // a fixed width of up to 8 bytes, as an unsigned number
  Bytes content;      // of any other: what follows the code and the size

  Type type() const { return type_of(code); }
  bool is_null() const { return code == 0x40; }
  bool is_true() const { return code == 0x41 || (code == 0x56 && bits != 0); }
  // Of a ubyte, ushort, uint or ulong.
  std::optional<uint64_t> as_unsigned() const {
    return type() >= Type::uint8 && type() <= Type::uint64 ? std::optional(bits) : std::nullopt;
  }
  // Of a byte, short, int, long or timestamp.
  std::optional<int64_t> as_signed() const {
    if ((type() < Type::int8 || type() > Type::int64) && type() != Type::timestamp) return std::nullopt;
    const int unused_bits = 64 - (8 << ((code >> 4) - 5));  // codes 5x to 8x have 1 to 8 bytes
    return static_cast<int64_t>(bits << unused_bits) >> unused_bits;
  }
  // Of a string, symbol or binary.
  std::optional<std::string_view> as_text() const {
    if (type() < Type::binary || type() > Type::symbol) return std::nullopt;
    return bellhop::as_text(content);
  }
  std::string_view text() const { return as_text().value_or(std::string_view{}); }
};

// Each in its shortest encoding.
Value boolean_value(bool value);
Value ubyte_value(uint8_t value);
Value ushort_value(uint16_t value);
Value uint_value(uint32_t value);
Value ulong_value(uint64_t value);
Value long_value(int64_t value);
Value timestamp_value(int64_t since_epoch_ms);
Value binary_value(Bytes bytes);
Value string_value(std::string_view text);
Value symbol_value(std::string_view text);
// The value that `encoded` begins with, such as a map or a composite that was just written. Null if none.
Value encoded_value(Bytes encoded);

// Takes the first value off `in`; a list, map or array by its size, without looking into it. False, with `in`
// unchanged: it is cut off, has an unknown code, or has a descriptor that is no ulong or symbol.
bool take_value(Bytes& in, Value& value);
// Whether everything within the value can be read, and is at most depth_max deep. Linear in its size.
bool is_well_formed(const Value& value);

// How a value begins, for those that are too large to be held: `head_bytes` of descriptors, code and size are
// followed by `content_bytes`.
struct Extent {
  enum Status : uint8_t { known, need_more, malformed } status = need_more;
  uint8_t code = 0;  // behind all descriptors
  size_t head_bytes = 0;
  size_t content_bytes = 0;
};
Extent extent_of(Bytes in);

struct Described {
  Value descriptor;
  Value value;
};
// Both are null if the value is not described.
Described described_of(const Value& value);
// take_value() and then described_of(), but a value with the usual descriptor of one byte is read only once.
bool take_described(Bytes& in, Described& described);

struct Pair {
  Value key;
  Value value;
};

// Walks a list, an array, or a map's keys and values in turn; any other value has no items. When next()
// returned nothing, ok() says whether count and size agreed. An array's items come without its descriptor.
class Items {
 public:
  explicit Items(const Value& compound);
  std::optional<Value> next();
  bool take(Value& item);           // next(), in place
  std::optional<Pair> next_pair();  // of a map
  bool ok() const { return ok_; }
  // An array of values that are all code, such as nulls. At most 65,535 of them are accepted.
  bool has_empty_items() const;

 private:
  Bytes rest_;
  uint32_t left_ = 0;
  uint8_t item_code_ = 0;  // of an array
  bool ok_ = true;
};

// The value of a map's first key with this text, be it a string or a symbol. Null if there is none.
Value find_in_map(const Value& map, std::string_view key);

size_t encoded_bytes(const Value& value);
// Writes encoded_bytes(value) bytes, and returns their end.
uint8_t* store_value(uint8_t* at, const Value& value);
void put_value(Buffer& out, const Value& value);

// Opens a list or a map. Append its items to `out`, and pass the result to end_list() or end_map().
size_t begin_compound(Buffer& out);
void end_list(Buffer& out, size_t begin, size_t item_count);
void end_map(Buffer& out, size_t begin, size_t pair_count);

void put_map(Buffer& out, std::initializer_list<Pair> pairs);
// An array of strings, of symbols or of maps.
void put_array(Buffer& out, Type item_type, std::span<const Value> items);

}  // namespace bellhop::proto::amqp10
