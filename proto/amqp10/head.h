// The sections in front of a message's body, read, and the names that they have in a view. Shared by the two
// directions of view.h.
#pragma once

#include <map>
#include <string>
#include "proto/amqp10/sections.h"
#include "proto/writer.h"

namespace bellhop::proto::amqp10 {

inline constexpr std::string_view encoded_body_type = "amqp-1.0";
inline constexpr std::string_view type_annotation = "x-basic-type";
inline constexpr std::string_view exchange_annotation = "x-exchange";
inline constexpr std::string_view routing_key_annotation = "x-routing-key";
inline constexpr std::string_view former_to_annotation = "x-bellhop-to";
inline constexpr std::string_view deaths_annotation = "x-opt-deaths";
inline constexpr std::string_view deaths_header = "x-death";
// These stand for ids that are binary or too long for 0-9-1.
inline constexpr std::string_view message_id_header = "x-message-id";
inline constexpr std::string_view correlation_id_header = "x-correlation-id";

// The annotations whose header has another name.
struct Renamed {
  std::string_view annotation, header;
};
inline constexpr Renamed renamed_annotations[] = {{"x-cc", "CC"},
                                                  {"x-bellhop-cc", "bellhop-cc"},
                                                  {"x-bellhop-bcc", "bellhop-bcc"},
                                                  {deaths_annotation, deaths_header},
                                                  {"x-opt-rabbitmq-received-time", "timestamp_in_ms"}};

// Borrows from the sections.
struct Head {
  Composite header{Descriptor::header}, properties{Descriptor::properties};
  Value annotations, application_properties;  // maps, or null

  // A whole section as it was encoded; empty if it is absent. Precondition: it is one of a head.
  Bytes& raw(Descriptor section) {
    return raw_[static_cast<size_t>(section) - static_cast<size_t>(Descriptor::header)];
  }

 private:
  std::array<Bytes, 5> raw_;
};

// Errors: a section is malformed or nested too deeply, the footer included.
Result<void> read_head(const Sections& sections, Head& head);

// The content of original_header, in front of its seal. Numbers are big-endian.
//
//   | mark: 8 | head_bytes: 4 | footer_bytes: 4 | is_body_encoded: 1 | gaps: 4 | each gap: 4 + 8 | bytes |
void put_original(Writer& to, const Sections& sections, uint64_t mark);
size_t original_bytes(const Sections& sections);
// Replaces `sections`, and returns the mark. Nothing: put_original did not write this.
std::optional<uint64_t> read_original(Bytes original, Sections& sections);

// By key: the encoded new value, or nothing to remove the entry.
using MapEdits = std::map<std::string, Buffer, std::less<>>;

// Appends the annotations or the application properties. A section that is left empty is left out.
void put_edited_map(Buffer& out, Head& head, Descriptor section, const MapEdits& edits);

}  // namespace bellhop::proto::amqp10
