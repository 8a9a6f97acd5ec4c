#include "proto/amqp10/field_values.h"

#include <algorithm>

#include "proto/text.h"
#include "proto/utf8.h"
#include "proto/writer.h"

namespace bellhop::proto::amqp10 {

namespace {

// The types that both protocols encode alike, but for the code.
struct Number {
  char field_type;
  uint8_t code;
  size_t bytes;
};
constexpr Number numbers[] = {{'l', 0x81, 8}, {'I', 0x71, 4}, {'L', 0x80, 8}, {'i', 0x70, 4}, {'d', 0x82, 8},
                              {'f', 0x72, 4}, {'s', 0x61, 2}, {'u', 0x60, 2}, {'b', 0x51, 1}, {'B', 0x50, 1}};

void put_number(Buffer& out, char field_type, uint64_t bits, size_t bytes) {
  Writer to(out, 1 + bytes);
  to.u8(static_cast<uint8_t>(field_type));
  for (; bytes != 0; --bytes) to.u8(static_cast<uint8_t>(bits >> (8 * (bytes - 1))));
}

void put_text(Buffer& out, char field_type, std::string_view text) {
  Writer to(out, 1 + 4 + text.size());
  to.u8(static_cast<uint8_t>(field_type));
  to.longstr(text);
}

// Opens a table or an array; end_nested() writes its length.
size_t begin_nested(Buffer& out, char field_type) {
  put_number(out, field_type, 0, 4);
  return out.size();
}
void end_nested(Buffer& out, size_t begin) {
  store_u32(out.data() + begin - 4, static_cast<uint32_t>(out.size() - begin));
}

// An array whose items take no bytes could grow beyond any bound.
bool has_counterpart(const Value& value) {
  const Type kind = value.type();
  return kind != Type::character && kind != Type::decimal && kind != Type::described &&
         (kind != Type::array || !Items(value).has_empty_items());
}

// Appends a type octet and a value.
void put_typed(Buffer& out, const Value& value) {
  switch (has_counterpart(value) ? value.type() : Type::null) {
    case Type::null:
      return put_u8(out, 'V');
    case Type::boolean:
      return put_number(out, 't', value.is_true() ? 1 : 0, 1);
    case Type::uint64:
      return put_number(out, value.bits <= INT64_MAX ? 'l' : 'L', value.bits, 8);
    case Type::timestamp:
      return put_number(out, 'T', static_cast<uint64_t>(*value.as_signed() / 1000), 8);
    case Type::uuid:
      return put_text(out, 'S', uuid_urn(value.content));
    case Type::binary:
      return put_text(out, 'x', value.text());
    case Type::string:
    case Type::symbol:
      return put_text(out, 'S', value.text());
    case Type::list:
    case Type::array: {
      const size_t begin = begin_nested(out, 'A');
      for (Items items(value); const auto item = items.next();) put_typed(out, *item);
      return end_nested(out, begin);
    }
    case Type::map: {
      const size_t begin = begin_nested(out, 'F');
      for (Items items(value); const auto pair = items.next_pair();) {
        if (const auto name = pair->key.as_text()) put_as_field(out, *name, pair->value);
      }
      return end_nested(out, begin);
    }
    default: {
      const Number& number =
          *std::ranges::find(numbers, value.type(), [](const Number& each) { return type_of(each.code); });
      const auto signed_number = value.as_signed();
      return put_number(out, number.field_type,
                        signed_number ? static_cast<uint64_t>(*signed_number) : value.bits, number.bytes);
    }
  }
}

void put_fields_as_map(Buffer& out, Bytes fields, Value (*key_of)(std::string_view)) {
  const size_t begin = begin_compound(out);
  size_t count = 0;
  for (TableCursor cursor(fields); const auto field = cursor.next(); ++count) {
    put_value(out, key_of(field->name));
    put_as_value(out, *field);
  }
  end_map(out, begin, count);
}

// Any number will do, so the product may wrap around.
Value timestamp_of_seconds(uint64_t since_epoch_s) {
  return timestamp_value(static_cast<int64_t>(since_epoch_s * 1000));
}

// RabbitMQ reads an entry back only with exactly these keys and types, in this order.
void put_death_as_map(Buffer& out, Bytes fields) {
  const auto text = [fields](std::string_view name) {
    const auto field = find_field(fields, name);
    return field ? field_string(*field).value_or(std::string_view{}) : std::string_view{};
  };
  const auto number = [fields](std::string_view name) {
    const auto field = find_field(fields, name);
    return field ? field_integer(*field) : std::nullopt;
  };
  std::vector<Value> keys;
  if (const auto field = find_field(fields, "routing-keys"); field && field->type == 'A') {
    for (ArrayCursor cursor(field->value.subspan(4)); const auto key = cursor.next();)
      keys.push_back(string_value(field_string(*key).value_or(std::string_view{})));
  }
  Buffer routing_keys;
  put_array(routing_keys, Type::string, keys);
  const auto time = [&number](std::string_view name) {
    const auto exact_ms = number(name);
    return exact_ms ? timestamp_value(*exact_ms)
                    : timestamp_of_seconds(static_cast<uint64_t>(number("time").value_or(0)));
  };

  const size_t begin = begin_compound(out);
  size_t count = 0;
  const auto add = [&out, &count](std::string_view key, const Value& value) {
    put_value(out, symbol_value(key));
    put_value(out, value);
    ++count;
  };
  if (const auto ttl_ms = whole_number<uint32_t>(text("original-expiration")))
    add("ttl", uint_value(*ttl_ms));
  add("queue", string_value(text("queue")));
  add("reason", symbol_value(text("reason")));
  add("count", ulong_value(static_cast<uint64_t>(number("count").value_or(1))));
  add("first-time", time("first-time"));
  add("last-time", time("last-time"));
  add("exchange", string_value(text("exchange")));
  add("routing-keys", encoded_value(routing_keys));
  end_map(out, begin, count);
}

}  // namespace

void put_as_field(Buffer& out, std::string_view name, const Value& value) {
  if (name.size() > UINT8_MAX || !has_counterpart(value)) return;
  Writer(out, 1 + name.size()).shortstr(name);
  put_typed(out, value);
}

void put_as_value(Buffer& out, const Field& field) {
  switch (field.type) {
    case 't':
      return put_value(out, boolean_value(field.value[0] != 0));
    case 'D':
      return put_value(
          out, string_value(std::to_string(static_cast<int32_t>(load_u32(field.value.data() + 1))) + "e-" +
                            std::to_string(field.value[0])));
    case 'T':
      return put_value(out, timestamp_of_seconds(load_u64(field.value.data())));
    case 'S':
      return put_value(out, text_value(*field_string(field)));
    case 'x':
      return put_value(out, binary_value(field.value.subspan(4)));
    case 'F':
      return put_fields_as_map(out, field.value.subspan(4), symbol_value);
    case 'A': {
      const size_t begin = begin_compound(out);
      size_t count = 0;
      for (ArrayCursor cursor(field.value.subspan(4)); const auto item = cursor.next(); ++count)
        put_as_value(out, *item);
      return end_list(out, begin, count);
    }
    default: {
      const Number* const number = std::ranges::find(numbers, field.type, &Number::field_type);
      if (number == std::end(numbers)) return put_value(out, {});
      put_u8(out, number->code);
      return put(out, field.value);
    }
  }
}

void put_table_as_map(Buffer& out, Bytes fields) {
  put_fields_as_map(out, fields, string_value);
}

std::string uuid_urn(Bytes uuid) {
  std::string text = "urn:uuid";
  for (const size_t bytes : {4U, 2U, 2U, 2U, 6U}) {
    text += uuid.size() == 16 ? ':' : '-';
    put_hex(text, uuid.first(bytes));
    uuid = uuid.subspan(bytes);
  }
  return text;
}

Value text_value(std::string_view text) {
  return find_invalid_utf8(text) == std::string_view::npos ? string_value(text)
                                                           : binary_value(as_bytes(text));
}

// An entry also keeps first-time and last-time in milliseconds, which x-death has no place for.
void put_deaths_as_field(Buffer& out, const Value& deaths) {
  if (deaths.type() != Type::array || !has_counterpart(deaths)) return;
  put_shortstr(out, "x-death");
  const size_t array = begin_nested(out, 'A');
  for (Items entries(deaths); const auto entry = entries.next();) {
    if (entry->type() != Type::map) continue;
    const size_t table = begin_nested(out, 'F');
    for (Items items(*entry); const auto pair = items.next_pair();) {
      const auto& [key, value] = *pair;
      if (key.text() == "first-time") put_as_field(out, "time", value);
      if (key.text() == "ttl") {
        put_field(out, "original-expiration", std::to_string(value.bits));
      } else {
        put_as_field(out, key.text(),
                     value.type() == Type::timestamp ? long_value(*value.as_signed()) : value);
      }
    }
    end_nested(out, table);
  }
  end_nested(out, array);
}

void put_deaths_as_value(Buffer& out, const Field& deaths) {
  Buffer maps;
  for (ArrayCursor cursor(deaths.value.subspan(4)); const auto entry = cursor.next();) {
    if (entry->type == 'F') put_death_as_map(maps, entry->value.subspan(4));
  }
  std::vector<Value> entries;
  Bytes rest = maps;
  for (Value entry; take_value(rest, entry);) entries.push_back(entry);
  put_array(out, Type::map, entries);
}

}  // namespace bellhop::proto::amqp10
