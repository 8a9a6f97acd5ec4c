// The AMQP 0-9-1 half of carried_fields.h. Its part is a content header from the flags on.
#include <algorithm>
#include <map>
#include "proto/amqp10/address.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/amqp10/damage.h"
#include "proto/amqp10/field_values.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/percent.h"
#include "proto/table.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto::amqp10 {

namespace {

constexpr size_t before_flags_bytes = header_fixed_bytes - 2, printable_part_bytes_max = 1024;
constexpr Property fragile_properties[] = {correlation_id, reply_to, message_id, cluster_id};
constexpr unsigned fragile_flags = [] {
  unsigned flags = 0;
  for (const Property which : fragile_properties) flags |= 0x8000u >> which;
  return flags;
}();

Damage damage_of_field(const Field& field) {
  if (field.type == 'D') return Damage::fatal;
  Damage worst = field.type == 'x' || field.type == 'L' ? Damage::changed : Damage::none;
  const auto walk = [&worst](auto cursor) {
    while (const auto each = cursor.next()) worst = std::max(worst, damage_of_field(*each));
  };
  if (field.type == 'F') walk(TableCursor(field.value.subspan(4)));
  if (field.type == 'A') walk(ArrayCursor(field.value.subspan(4)));
  return worst;
}

// RabbitMQ decodes these as sections, and fails on anything else. So they must be hidden from AMQP 1.0.
bool is_hidden_header(const Field& field) {
  if (!field.name.starts_with("x-amqp-1.0-")) return false;
  Bytes rest = as_bytes(field_string(field).value_or(""));
  Value section;
  return !take_value(rest, section) || !rest.empty() || !is_well_formed(section) ||
         descriptor_of(section) == Descriptor::unknown;
}

// Likewise: RabbitMQ makes an address of it.
bool has_hidden_reply_to(const ContentHeader& header) {
  return find_invalid_utf8(header.text(reply_to)) != std::string_view::npos;
}

// It sees each field of each hop.
[[gnu::flatten]] bool is_lost_header(const Field& field) {
  const std::string_view name = field.name;
  if (name.starts_with("x-"))
    return field.type == 'V' || name.starts_with("x-basic-") || name == "x-exchange" ||
           name == "x-routing-key" || is_hidden_header(field);
  return (field.type == 'A' || field.type == 'F') && name != "CC" && name != "BCC" && name != "bellhop-retry";
}

bool is_fragile_header(const Field& field) {
  return is_lost_header(field) || damage_of_field(field) != Damage::none;
}

bool is_fragile_property(const ContentHeader& header, Property which) {
  if (!header.has(which)) return false;
  const std::string_view text = header.text(which);
  if (which == reply_to) return has_hidden_reply_to(header) || address_of("", text).size() > UINT8_MAX;
  return which == cluster_id || (text.starts_with("urn:uuid:") && text != lower_case(text));
}

void copy_property(ContentHeader& to, const ContentHeader& from, Property which) {
  to.property[which] = from.property[which];
  const unsigned flag = 0x8000u >> which;
  to.flags = static_cast<uint16_t>((to.flags & ~flag) | (from.flags & flag));
}

void put_bytes_field(Buffer& out, std::string_view name, std::string_view bytes) {
  put_shortstr(out, name);
  put_u8(out, 'x');
  put_longstr(out, bytes);
}

Buffer plain_of_field(const Field& field) {
  Buffer value;
  put_as_value(value, field);
  return plain_of(encoded_value(value));
}

bool put_with_table(Buffer& out, uint16_t channel, const ContentHeader& header, Bytes fields,
                    size_t frame_bytes_max) {
  HeaderEdits edits;
  edits.keep = [](const void*, std::string_view) { return false; };
  edits.append = fields;
  return put_content_header(out, channel, header, edits, frame_bytes_max);
}

// Numbers and lengths are mostly zeros, which would triple a large table and push its header beyond the
// frame_max of a reader that gets it unrestored. So a large part escapes only what it must to be UTF-8.
std::string compact_part(std::string_view bytes) {
  std::string part;
  for (const char& each : bytes) {
    const bool is_plain = each != '%' && each != ',' && static_cast<uint8_t>(each) < 0x80;
    part += is_plain ? std::string(1, each) : percent_encoded({&each, 1});
  }
  return part;
}

// Leaves out the largest fields until the rest fits.
std::string bounded_part(const ContentHeader& properties, Bytes fields) {
  for (size_t field_bytes_max = carried_bytes_max;; field_bytes_max /= 2) {
    Buffer kept, frame;
    for (TableCursor cursor(fields); const auto field = cursor.next();) {
      if (field->raw.size() <= field_bytes_max) put(kept, field->raw);
    }
    if (!put_with_table(frame, 0, properties, kept, carried_bytes_max)) continue;
    const std::string_view bytes = as_text(whole_frame(frame).payload.subspan(before_flags_bytes));
    const std::string part = percent_encoded(bytes);
    if (part.size() <= carried_bytes_max)
      return part.size() > printable_part_bytes_max ? compact_part(bytes) : part;
  }
}

}  // namespace

bool has_fields_to_carry(const ContentHeader& header) {
  for (TableCursor cursor(header.header_fields()); const auto field = cursor.next();) {
    if (is_fragile_header(*field)) return true;
  }
  return (header.flags & fragile_flags) != 0 &&
         std::ranges::any_of(fragile_properties,
                             [&header](Property which) { return is_fragile_property(header, which); });
}

bool put_carrying_header(Buffer& out, uint16_t channel, const ContentHeader& header, size_t frame_bytes_max) {
  Buffer carried;
  std::string_view others_part;
  bool may_replace = false;
  for (TableCursor cursor(header.header_fields()); const auto field = cursor.next();) {
    may_replace = may_replace || field->name == carried_header || field->name == amqp10_readers_header;
    if (field->name == carried_header) {
      others_part = field_string(*field).value_or("");
      if (!others_part.starts_with(',')) return false;  // no sidecar has restored it, so it still holds
    } else if (field->type == 'x' && !is_lost_header(*field)) {
      put_bytes_field(carried, field->name, field_string(*field)->substr(0, carried_text_bytes));
    } else if (is_fragile_header(*field)) {
      put(carried, field->raw);
    }
  }
  ContentHeader properties;
  for (const Property which : fragile_properties) {
    if (is_fragile_property(header, which)) copy_property(properties, header, which);
  }
  if (carried.empty() && properties.flags == 0) return false;
  Buffer fields;
  for (TableCursor cursor(header.header_fields()); const auto field = cursor.next();) {
    if (may_replace && !is_lost_header(*field) && damage_of_field(*field) == Damage::fatal) {
      put_as_field(fields, field->name, encoded_value(plain_of_field(*field)));
    } else if (!may_replace || (field->name != carried_header && !is_hidden_header(*field))) {
      put(fields, field->raw);
    }
  }
  put_field(fields, carried_header, bounded_part(properties, carried).append(others_part));
  ContentHeader shown = header;
  if (may_replace && has_hidden_reply_to(header)) copy_property(shown, {}, reply_to);
  return put_with_table(out, channel, shown, fields, frame_bytes_max);
}

bool put_restored_header(Buffer& out, uint16_t channel, const ContentHeader& header) {
  const auto found = find_field(header.header_fields(), carried_header);
  const std::string_view text = found ? field_string(*found).value_or("") : "";
  const std::string_view own_part = text.substr(0, text.find(',')),
                         others_part = text.substr(own_part.size());
  const auto decoded = percent_decoded(own_part);
  if (!decoded || own_part.size() > carried_bytes_max) return false;
  Buffer payload(before_flags_bytes), fields;
  store_u16(payload.data(), class_basic);
  put(payload, as_bytes(decoded.value()));
  const auto carried = decode_content_header(payload);
  if (!carried) return false;

  std::map<std::string_view, Field> originals;
  for (TableCursor cursor(carried.value().header_fields()); const auto field = cursor.next();)
    originals.emplace(field->name, *field);
  for (TableCursor cursor(header.header_fields()); const auto field = cursor.next();) {
    const auto original = originals.extract(field->name);
    const auto bytes = field_string(*field);
    if (field->name == carried_header) {
      if (others_part.size() > 1) put_field(fields, carried_header, others_part);
    } else if (original && original.mapped().type == 'x' && bytes &&
               bytes->substr(0, carried_text_bytes) == field_string(original.mapped())) {
      put_bytes_field(fields, field->name, *bytes);
    } else {
      const bool is_unchanged = original && plain_of_field(original.mapped()) == plain_of_field(*field);
      put(fields, is_unchanged ? original.mapped().raw : field->raw);
    }
  }
  ContentHeader restored = header;
  // Unless it has been through AMQP 1.0, only a worker can have removed something.
  const bool was_converted = !others_part.empty();
  for (const auto& [name, field] : originals) {
    if (was_converted ? is_lost_header(field) : is_hidden_header(field)) put(fields, field.raw);
  }
  for (const Property which : fragile_properties) {
    if ((was_converted || has_hidden_reply_to(carried.value())) &&
        is_fragile_property(carried.value(), which) &&
        (!header.has(which) || equals_ignoring_case(header.text(which), carried.value().text(which))))
      copy_property(restored, carried.value(), which);
  }
  return put_with_table(out, channel, restored, fields, broker_header_frame_bytes_max);
}

}  // namespace bellhop::proto::amqp10
