#include "proto/amqp10/composite.h"

#include "proto/text.h"
#include "proto/utf8.h"
#include "proto/writer.h"

namespace bellhop::proto::amqp10 {

namespace {

constexpr size_t description_bytes_max = 400;
constexpr size_t descriptor_bytes = 3;

// `kinds` has a letter for each field, in upper case if it is mandatory: Flag, Byte, Short, Int, Long (all
// unsigned), Text, or Any value.
struct Shape {
  Descriptor descriptor = Descriptor::unknown;
  std::string_view name = "unknown", encoding, kinds, field_names;
};

constexpr Shape shapes[] = {
    {},
    {Descriptor::open, "open", "list", "Ttisiaaaaa",
     "container-id hostname max-frame-size channel-max idle-time-out outgoing-locales incoming-locales "
     "offered-capabilities desired-capabilities properties"},
    {Descriptor::begin, "begin", "list", "sIIIiaaa",
     "remote-channel next-outgoing-id incoming-window outgoing-window handle-max offered-capabilities "
     "desired-capabilities properties"},
    {Descriptor::attach, "attach", "list", "TIFbbaaafilaaa",
     "name handle role snd-settle-mode rcv-settle-mode source target unsettled incomplete-unsettled "
     "initial-delivery-count max-message-size offered-capabilities desired-capabilities properties"},
    {Descriptor::flow, "flow", "list", "iIIIiiiiffa",
     "next-incoming-id incoming-window next-outgoing-id outgoing-window handle delivery-count link-credit "
     "available drain echo properties"},
    {Descriptor::transfer, "transfer", "list", "Iitiffbafff",
     "handle delivery-id delivery-tag message-format settled more rcv-settle-mode state resume aborted "
     "batchable"},
    {Descriptor::disposition, "disposition", "list", "FIifaf", "role first last settled state batchable"},
    {Descriptor::detach, "detach", "list", "Ifa", "handle closed error"},
    {Descriptor::end, "end", "list", "a", "error"},
    {Descriptor::close, "close", "list", "a", "error"},
    {Descriptor::error, "error", "list", "Tta", "condition description info"},
    {Descriptor::received, "received", "list", "IL", "section-number section-offset"},
    {Descriptor::accepted, "accepted", "list", "", ""},
    {Descriptor::rejected, "rejected", "list", "a", "error"},
    {Descriptor::released, "released", "list", "", ""},
    {Descriptor::modified, "modified", "list", "ffa",
     "delivery-failed undeliverable-here message-annotations"},
    {Descriptor::source, "source", "list", "titifataaaa",
     "address durable expiry-policy timeout dynamic dynamic-node-properties distribution-mode filter "
     "default-outcome outcomes capabilities"},
    {Descriptor::target, "target", "list", "titifaa",
     "address durable expiry-policy timeout dynamic dynamic-node-properties capabilities"},
    {Descriptor::sasl_mechanisms, "sasl-mechanisms", "list", "A", "sasl-server-mechanisms"},
    {Descriptor::sasl_init, "sasl-init", "list", "Ttt", "mechanism initial-response hostname"},
    {Descriptor::sasl_challenge, "sasl-challenge", "list", "T", "challenge"},
    {Descriptor::sasl_response, "sasl-response", "list", "T", "response"},
    {Descriptor::sasl_outcome, "sasl-outcome", "list", "Bt", "code additional-data"},
    {Descriptor::header, "header", "list", "fbifi", "durable priority ttl first-acquirer delivery-count"},
    {Descriptor::delivery_annotations, "delivery-annotations", "map", "", ""},
    {Descriptor::message_annotations, "message-annotations", "map", "", ""},
    // RabbitMQ passes on properties of any type, so these are not checked.
    {Descriptor::properties, "properties", "list", "aaaaaaaaaaaaa",
     "message-id user-id to subject reply-to correlation-id content-type content-encoding "
     "absolute-expiry-time creation-time group-id group-sequence reply-to-group-id"},
    {Descriptor::application_properties, "application-properties", "map", "", ""},
    {Descriptor::data, "data", "binary", "", ""},
    {Descriptor::sequence, "amqp-sequence", "list", "", ""},
    {Descriptor::value, "amqp-value", "*", "", ""},
    {Descriptor::footer, "footer", "map", "", ""}};

constexpr std::array<uint8_t, 256> shape_by_descriptor = [] {
  std::array<uint8_t, 256> positions{};
  for (size_t i = 0; i < std::size(shapes); ++i)
    positions[static_cast<uint8_t>(shapes[i].descriptor)] = static_cast<uint8_t>(i);
  return positions;
}();

const Shape& shape_of(Descriptor descriptor) {
  return shapes[shape_by_descriptor[static_cast<uint8_t>(descriptor)]];
}

// What a field of this kind must be, if the value is not; otherwise null.
const char* unmet_need(char kind, const Value& value) {
  if (value.is_null()) return kind >= 'a' ? nullptr : "present";
  const auto is_at_most = [&value](uint64_t limit) { return value.as_unsigned() && value.bits <= limit; };
  switch (lower_letter(kind)) {
    case 'f':
      return value.type() == Type::boolean ? nullptr : "a boolean";
    case 'b':
      return is_at_most(UINT8_MAX) ? nullptr : "a ubyte";
    case 's':
      return is_at_most(UINT16_MAX) ? nullptr : "a ushort";
    case 'i':
      return is_at_most(UINT32_MAX) ? nullptr : "a uint";
    case 'l':
      return is_at_most(UINT64_MAX) ? nullptr : "a ulong";
    case 't':
      return value.as_text() ? nullptr : "a string, a symbol or binary";
    default:
      static_assert(depth_max == 32);
      return is_well_formed(value) ? nullptr : "well-formed, and nested at most 32 deep";
  }
}

[[gnu::cold, gnu::noinline]] Error field_error(const Shape& shape, size_t field, const char* need) {
  std::string_view names = shape.field_names;
  for (; field != 0; --field) names.remove_prefix(names.find(' ') + 1);
  return {std::string(shape.name) + ": " + std::string(names.substr(0, names.find(' '))) + " must be " +
          need};
}

[[gnu::cold, gnu::noinline]] Error shape_error(const Shape& shape, const std::string& problem) {
  return {std::string(shape.name) + ": " + problem};
}

// Flattened: every frame and every message comes here.
[[gnu::flatten]] Result<void> read_composite(const Described& described, Composite& composite) {
  composite.descriptor = descriptor_named(described.descriptor);
  const Shape& shape = shape_of(composite.descriptor);
  if (composite.descriptor == Descriptor::unknown) return Error{"a value without a known descriptor"};
  if (described.value.type() != Type::list) return shape_error(shape, "it is not a list");
  Items items(described.value);
  size_t count = 0;
  for (; count < shape.kinds.size() && items.take(composite[count]); ++count) {
    if (const char* need = unmet_need(shape.kinds[count], composite[count]))
      return field_error(shape, count, need);
  }
  for (size_t i = count; i < shape.kinds.size() && items.ok(); ++i) {
    if (const char* need = unmet_need(shape.kinds[i], {})) return field_error(shape, i, need);
  }
  std::ranges::fill(std::span(composite.fields).subspan(count), Value{});
  while (const auto extra = items.next()) {
    if (!extra->is_null())
      return shape_error(shape, "it has more than " + std::to_string(shape.kinds.size()) + " fields");
  }
  if (!items.ok()) return shape_error(shape, "its fields do not match its count and size");
  return {};
}

struct ListSize {
  size_t count = 0, items_bytes = 0;

  bool is_narrow() const { return items_bytes < UINT8_MAX; }
  size_t bytes() const { return (count == 0 ? 1 : is_narrow() ? 3 : 9) + items_bytes; }
};

ListSize list_size_of(const Composite& composite) {
  ListSize size{composite.fields.size()};
  while (size.count != 0 && !composite.has(size.count - 1)) --size.count;
  for (size_t i = 0; i < size.count; ++i) size.items_bytes += encoded_bytes(composite[i]);
  return size;
}

std::string valid_description(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const size_t length = utf8_length(text);
    const std::string_view letter = length == 0 ? "?" : text.substr(0, length);
    if (out.size() + letter.size() > description_bytes_max) break;
    out += letter;
    text.remove_prefix(letter.size());
  }
  return out;
}

}  // namespace

Descriptor descriptor_named(const Value& descriptor) {
  if (descriptor.type() == Type::uint64)
    return shapes[descriptor.bits <= UINT8_MAX ? shape_by_descriptor[descriptor.bits] : 0].descriptor;
  constexpr std::string_view prefix = "amqp:";
  std::string_view text = descriptor.text();
  if (descriptor.type() != Type::symbol || !take_prefix(text, prefix)) return Descriptor::unknown;
  const size_t colon = text.find(':');
  for (const Shape& shape : shapes) {
    if (text.substr(0, colon) == shape.name && text.substr(colon + 1) == shape.encoding)
      return shape.descriptor;
  }
  return Descriptor::unknown;
}

Descriptor descriptor_of(const Value& value) {
  return value.type() == Type::described ? descriptor_named(encoded_value(value.content))
                                         : Descriptor::unknown;
}

std::string_view name_of(Descriptor descriptor) {
  return shape_of(descriptor).name;
}

void put_descriptor(Buffer& out, Descriptor descriptor) {
  const uint8_t encoded[descriptor_bytes] = {0x00, 0x53, static_cast<uint8_t>(descriptor)};
  put(out, encoded);
}

Result<void> take_composite(Bytes& in, Composite& composite) {
  Described described;
  if (!take_described(in, described)) return Error{"a value that is cut off or has an unknown format code"};
  return read_composite(described, composite);
}

Composite composite_of(const Value& value) {
  Composite composite;
  if (!value.is_null() && !read_composite(described_of(value), composite)) composite = {};
  return composite;
}

size_t encoded_bytes(const Composite& composite) {
  return descriptor_bytes + list_size_of(composite).bytes();
}

void put_composite(Buffer& out, const Composite& composite) {
  const ListSize size = list_size_of(composite);
  Writer to(out, descriptor_bytes + size.bytes());
  to.u16(0x0053);
  to.u8(static_cast<uint8_t>(composite.descriptor));
  if (size.count == 0) return to.u8(0x45);
  if (size.is_narrow()) {
    to.u8(0xC0);
    to.u8(static_cast<uint8_t>(1 + size.items_bytes));
    to.u8(static_cast<uint8_t>(size.count));
  } else {
    to.u8(0xD0);
    to.u32(static_cast<uint32_t>(4 + size.items_bytes));
    to.u32(static_cast<uint32_t>(size.count));
  }
  uint8_t* at = to.at();
  for (size_t i = 0; i < size.count; ++i) at = store_value(at, composite[i]);
}

Value composite_value(Buffer& storage, const Composite& composite) {
  Buffer encoded;  // the composite may borrow from `storage`
  put_composite(encoded, composite);
  storage = std::move(encoded);
  return encoded_value(storage);
}

Value error_value(Buffer& storage, std::string_view condition, std::string_view description) {
  return composite_value(
      storage, {Descriptor::error, {symbol_value(condition), string_value(valid_description(description))}});
}

Value rejected_value(Buffer& storage, std::string_view condition, std::string_view description) {
  return composite_value(storage, {Descriptor::rejected, {error_value(storage, condition, description)}});
}

}  // namespace bellhop::proto::amqp10
