// The W3C's Trace Context. The headers `traceparent` and `tracestate` belong to the application and pass
// through as they are. bellhop writes them only into a traced hop whose worker dropped them. It also reads
// the annotations x-opt-traceparent and x-opt-tracestate.
//
//   00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
//   version  trace id (32)              parent id (16)   flags
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "proto/bytes.h"

namespace bellhop::proto {

inline constexpr std::string_view traceparent_header = "traceparent";
inline constexpr std::string_view tracestate_header = "tracestate";

// The 32 hex digits of a well-formed traceparent, else nothing. A later version than 00 may have more behind
// the flags.
std::string_view trace_id_of(std::string_view traceparent);
// Of the message with this headers table.
std::string_view trace_id_in(Bytes header_fields);

using TraceId = std::array<uint8_t, 16>;
using SpanId = std::array<uint8_t, 8>;

struct TraceParent {
  TraceId trace{};
  SpanId span{};
  uint8_t flags = 0;
  bool is_sampled() const { return (flags & 1U) != 0; }
  bool operator==(const TraceParent&) const = default;
};
// Nothing: it is not well formed.
std::optional<TraceParent> decode_traceparent(std::string_view traceparent);
std::optional<TraceParent> traceparent_in(Bytes header_fields);
// Empty if it is longer than the 512 bytes that must be passed on.
std::string_view tracestate_in(Bytes header_fields);
// In version 00.
std::string encode_traceparent(const TraceParent& parent);

}  // namespace bellhop::proto
