// Content headers to give to the functions of retry.h and undo.h, and what those publish, taken apart.
#pragma once

#include <map>
#include <string>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/retry.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "test/support/catch.h"

namespace bellhop::test {

using HeaderTexts = std::map<std::string, std::string>;
using PropertyTexts = std::map<proto::Property, std::string>;

inline constexpr RepublishOn as_guest{5, "guest", 4096};

inline Buffer encoded_fields(const HeaderTexts& texts) {
  Buffer fields;
  for (const auto& [name, text] : texts) proto::put_field(fields, name, text);
  return fields;
}

inline Buffer header_having(const Buffer& fields, const PropertyTexts& properties = {}) {
  HeaderRewrite header({});
  header.body_bytes = 2;
  for (const auto& [which, text] : properties) header.set(which, text);
  header.append = fields;
  return header.payload().value();
}

inline Attempt attempt_of(std::string_view queue, std::string_view exchange, std::string_view routing_key,
                          Bytes header) {
  Attempt attempt({queue, exchange, routing_key, header});
  remove_wait(attempt);
  return attempt;
}

inline Bytes fields_in(Bytes header) {
  return proto::decode_content_header(header).value().header_fields();
}

inline std::string property_in(Bytes header, proto::Property which) {
  return std::string(proto::decode_content_header(header).value().text(which));
}

// No name may be there twice.
inline HeaderTexts texts_in(Bytes fields) {
  HeaderTexts texts;
  proto::TableCursor cursor(fields);
  while (const auto field = cursor.next())
    CHECK(texts.emplace(field->name, proto::field_text(*field).value_or("(table)")).second);
  return texts;
}

struct Republished {
  std::string exchange, routing_key;
  Buffer header;

  explicit Republished(const Republish& message) : Republished(message.frames(as_guest)) {}
  explicit Republished(const Buffer& frames) {
    REQUIRE_FALSE(frames.empty());
    const size_t method_bytes = load_u32(frames.data() + 3) + proto::frame_overhead_bytes;
    const auto publish =
        proto::decode_publish(proto::whole_frame(Bytes(frames).first(method_bytes)).payload).value();
    CHECK(publish.mandatory);
    exchange = publish.exchange;
    routing_key = publish.routing_key;
    put(header, proto::whole_frame(Bytes(frames).subspan(method_bytes)).payload);
  }
  HeaderTexts headers() const { return texts_in(fields_in(header)); }
};

}  // namespace bellhop::test
