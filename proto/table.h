// AMQP field tables as RabbitMQ writes and reads them, walked without decoding, so that a foreign field stays
// byte for byte. Types and sizes in bytes: t b B 1; s u 2; I i f 4; l L d T 8; D 5; V 0; S x A F 4 + length
// (the length is a u32). (RabbitMQ reads `s` as a 16 bit integer, not as the specification's short string.)
#pragma once

#include <array>
#include <optional>

#include "proto/bytes.h"

namespace bellhop::proto {

struct Field {
  std::string_view name;
  char type = 0;
  Bytes value;  // the encoded value without its type octet; for S and x with the 4 length bytes
  Bytes raw;    // name length, name, type, value
};

// Walks the fields of one table. `fields`: the table without its length. When next() returned nothing, ok()
// says whether the table was walked to its end. False: an unknown type, truncation, or a nested table or
// array that is malformed or more than 64 deep.
template <bool has_names>
class FieldCursor {
 public:
  explicit FieldCursor(Bytes fields) : rest_(fields) {}
  // A slip has only strings and long integers, so those come first.
  [[gnu::always_inline]] std::optional<Field> next() {
    if (rest_.empty() || !ok_) return std::nullopt;
    const size_t type_at = has_names ? size_t{1} + rest_[0] : 0, value_at = type_at + 1;
    if (rest_.size() < value_at + 4) return next_of_any_type();
    const char type = static_cast<char>(rest_[type_at]);
    const uint64_t size = type == 'S' ? uint64_t{4} + load_u32(&rest_[value_at]) : 8;
    if ((type != 'S' && type != 'l') || rest_.size() - value_at < size) return next_of_any_type();
    return take(type_at, size);
  }
  bool ok() const { return ok_; }

 private:
  std::optional<Field> next_of_any_type();
  [[gnu::always_inline]] Field take(size_t type_at, size_t value_bytes) {
    const Bytes raw = rest_.first(type_at + 1 + value_bytes);
    rest_ = rest_.subspan(raw.size());
    return {has_names ? as_text(raw.subspan(1, type_at - 1)) : std::string_view(),
            static_cast<char>(raw[type_at]), raw.subspan(type_at + 1), raw};
  }

  Bytes rest_;
  bool ok_ = true;
};
using TableCursor = FieldCursor<true>;
// For the values of an array (A), given without its own length. Nested ones count their depth anew, so a
// caller that goes into them bounds its own.
using ArrayCursor = FieldCursor<false>;

bool table_is_well_formed(Bytes fields);

// The first field of this name. Nothing: there is none, or none before the table's malformed part.
[[gnu::flatten]] inline std::optional<Field> find_field(Bytes fields, std::string_view name) {
  TableCursor cursor(fields);
  while (auto field = cursor.next()) {
    if (field->name == name) return field;
  }
  return std::nullopt;
}

// A string (S) or byte array (x) field's bytes; nothing for another type.
std::optional<std::string_view> field_string(const Field& field);
// An integer of any width, signed or unsigned (t b B s u I i l L, T), or decimal text in an S. Nothing
// otherwise, or when it does not fit.
std::optional<int64_t> field_integer(const Field& field);
// Reads decimal text, with a sign and blanks around it, as the libraries' own parsers do. Nothing when it is
// none or does not fit.
std::optional<int64_t> decimal_integer(std::string_view text);
// Text to compare with a configured value: strings as they are, integers in decimal, booleans as true or
// false; nothing for other types.
std::optional<std::string> field_text(const Field& field);
// The same text without an allocation. It is valid as long as the field's bytes and `digits` are.
using FieldDigits = std::array<char, 20>;
std::optional<std::string_view> field_text(const Field& field, FieldDigits& digits);

// Appends one encoded field.
void put_field(Buffer& out, std::string_view name, std::string_view text);             // S
void put_field(Buffer& out, std::string_view name, int64_t value);                     // l
void put_bool_field(Buffer& out, std::string_view name, bool value);                   // t
void put_timestamp_field(Buffer& out, std::string_view name, uint64_t since_epoch_s);  // T
void put_table_field(Buffer& out, std::string_view name, Bytes fields);                // F

}  // namespace bellhop::proto
