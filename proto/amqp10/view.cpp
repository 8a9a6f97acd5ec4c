#include "proto/amqp10/view.h"

#include <algorithm>

#include "proto/amqp10/address.h"
#include "proto/amqp10/field_values.h"
#include "proto/amqp10/head.h"
#include "proto/amqp10/seal.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/writer.h"

namespace bellhop::proto::amqp10 {

namespace {

// Appends the properties of a content header, which must come in their order.
class PropertyWriter {
 public:
  explicit PropertyWriter(Buffer& out) : out_(out) {}

  Buffer& begin(Property which) {
    flags_ |= static_cast<uint16_t>(0x8000u >> which);
    return out_;
  }
  // Leaves out what is no text, or is too long.
  void text(Property which, const Value& value) {
    const auto text = value.as_text();
    if (text && text->size() <= UINT8_MAX) Writer(begin(which), 1 + text->size()).shortstr(*text);
  }
  void id(Property which, const Value& value) {
    if (value.type() == Type::uuid) return text(which, string_value(uuid_urn(value.content)));
    if (value.as_unsigned()) return text(which, string_value(std::to_string(value.bits)));
    if (value.type() != Type::binary) text(which, value);
  }
  uint16_t flags() const { return flags_; }

 private:
  Buffer& out_;
  uint16_t flags_ = 0;
};

// Returns x-basic-type.
Value put_annotations(Buffer& out, const Value& annotations, ViewFacts& facts) {
  Value basic_type;
  std::optional<Value> deaths, older_deaths;
  for (Items items(annotations); const auto pair = items.next_pair();) {
    const auto& [key, value] = *pair;
    const std::string_view name = key.text();
    if (key.type() != Type::symbol || !name.starts_with("x-")) continue;
    if (name == exchange_annotation) {
      facts.exchange = shortstr_cut(value.text());
    } else if (name == routing_key_annotation) {
      facts.routing_key = shortstr_cut(value.text());
    } else if (name == former_to_annotation) {
      facts.former_to = value.text();
    } else if (name.starts_with("x-basic-")) {
      if (name == type_annotation) basic_type = value;
    } else if (name == deaths_annotation) {
      deaths = value;
    } else if (name == deaths_header) {
      older_deaths = value;
    } else if (const auto* other = std::ranges::find(renamed_annotations, name, &Renamed::annotation);
               other != std::end(renamed_annotations)) {
      put_as_field(out, other->header,
                   value.type() == Type::timestamp ? long_value(*value.as_signed()) : value);
    } else {
      put_as_field(out, name, value);
    }
  }
  // A message from 0-9-1 may have both. The broker's own count then replaces the publisher's.
  if (deaths) put_deaths_as_field(out, *deaths);
  if (older_deaths && !deaths) put_as_field(out, deaths_header, *older_deaths);
  return basic_type;
}

void put_id_header(Buffer& out, std::string_view name, const Value& id) {
  if (id.type() == Type::binary || id.text().size() > UINT8_MAX) put_as_field(out, name, id);
}

// Returns x-basic-type.
Value put_view_table(Buffer& out, const Sections& sections, uint64_t mark, const Head& head,
                     ViewFacts& facts) {
  const size_t table_at = out.size();
  const size_t value_bytes = original_bytes(sections) + sizeof(Seal);
  Writer to(out, 4 + 1 + original_header.size() + 1 + 4 + value_bytes);
  to.u32(0);
  to.shortstr(original_header);
  to.u8('x');
  to.u32(static_cast<uint32_t>(value_bytes));
  put_original(to, sections, mark);  // write_seal() fills the rest

  const Value basic_type = put_annotations(out, head.annotations, facts);
  put_id_header(out, message_id_header, head.properties[Properties::message_id]);
  put_id_header(out, correlation_id_header, head.properties[Properties::correlation_id]);
  for (Items items(head.application_properties); const auto pair = items.next_pair();) {
    const std::string_view name = pair->key.text();
    // Only the annotation x-cc sends copies.
    if (pair->key.type() == Type::string && name != original_header && name != "CC" && name != "BCC")
      put_as_field(out, name, pair->value);
  }
  store_u32(out.data() + table_at, static_cast<uint32_t>(out.size() - table_at - 4));
  return basic_type;
}

void put_reply_to(PropertyWriter& to, const Value& address) {
  const auto queue = address.text().starts_with("/queues/") ? parse_address(address.text()) : std::nullopt;
  to.text(reply_to, queue ? string_value(queue->routing_key) : address);
}

// Returns the flags.
uint16_t put_view_properties(Buffer& out, const Sections& sections, uint64_t mark, const Head& head,
                             ViewFacts& facts) {
  const Composite &header = head.header, &properties = head.properties;
  PropertyWriter to(out);
  to.text(content_type, properties[Properties::content_type]);
  to.text(content_encoding, properties[Properties::content_encoding]);
  const Value basic_type = put_view_table(to.begin(headers), sections, mark, head, facts);
  put_u8(to.begin(delivery_mode), header.flag(Header::durable) ? 2 : 1);
  if (header.has(Header::priority))
    put_u8(to.begin(priority), static_cast<uint8_t>(header.u32(Header::priority)));
  to.id(correlation_id, properties[Properties::correlation_id]);
  put_reply_to(to, properties[Properties::reply_to]);
  if (header.has(Header::ttl)) to.text(expiration, string_value(std::to_string(header.u32(Header::ttl))));
  to.id(message_id, properties[Properties::message_id]);
  if (const auto created_ms = properties[Properties::creation_time].as_signed())
    Writer(to.begin(timestamp), 8).u64(static_cast<uint64_t>(*created_ms / 1000));
  // Only the body decides whether the type is amqp-1.0, whatever an annotation says.
  if (sections.is_body_encoded) {
    to.text(type, string_value(encoded_body_type));
  } else if (basic_type.text() != encoded_body_type) {
    to.text(type, basic_type);
  }
  to.text(user_id, properties[Properties::user_id]);
  to.text(app_id, properties[Properties::group_id]);
  return to.flags();
}

}  // namespace

Result<ViewFacts> to_view(Buffer& out, uint16_t channel, const Sections& sections, uint64_t mark) {
  Head head;
  if (auto read = read_head(sections, head); !read) return Error{read.error()};
  ViewFacts facts;
  facts.to = head.properties[Properties::to].as_text();
  facts.subject = head.properties.text(Properties::subject);
  facts.redelivered = !head.header.flag(Header::first_acquirer);

  const size_t begin = begin_frame(out, frame_header, channel);
  Writer to(out, header_fixed_bytes);
  to.u16(class_basic);
  to.u16(0);
  to.u64(sections.body_bytes);
  const size_t flags_at = out.size() - 2;
  const uint16_t flags = put_view_properties(out, sections, mark, head, facts);
  store_u16(out.data() + flags_at, flags);
  end_frame(out, begin);
  write_seal(std::span(out).subspan(begin), sections, facts);
  if (out.size() - begin <= view_frame_bytes_max / 4 * 3) return facts;
  out.resize(begin);
  return Error{"the sections around the body take more than 768 KiB as AMQP 0-9-1 headers"};
}

std::string message_id_in(Bytes start) {
  for (Value section; take_value(start, section);) {
    const Composite properties = composite_of(section);
    if (properties.descriptor != Descriptor::properties) continue;
    Buffer shortstr;
    PropertyWriter(shortstr).id(message_id, properties[Properties::message_id]);
    return shortstr.empty() ? std::string() : std::string(as_text(Bytes(shortstr).subspan(1)));
  }
  return {};
}

std::optional<uint64_t> mark_of(const ContentHeader& view) {
  const auto field = find_original(view);
  if (!field || field->type != 'x' || field->value.size() < 4 + 8) return std::nullopt;
  return load_u64(field->value.data() + 4);
}

}  // namespace bellhop::proto::amqp10
