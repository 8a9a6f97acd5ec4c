// Spans in the JSON form of OTLP, OpenTelemetry's protocol: protobuf's JSON mapping, but with ids in
// hexadecimal and enums as integers. A request is its head, one or more spans, and its tail.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "proto/trace_context.h"

namespace bellhop::proto {

// The semantic conventions that the names of attributes follow.
inline constexpr std::string_view otel_schema_url = "https://opentelemetry.io/schemas/1.45.0";

// With neither a text nor a number it is left out.
struct SpanAttribute {
  std::string_view key;  // needs no escape
  std::string_view text;
  std::optional<uint64_t> number = {};
};

// Always of the kind INTERNAL.
struct Span {
  TraceId trace{};
  SpanId id{};
  std::optional<SpanId> parent = {};
  std::string_view name = {};
  int64_t began_ms = 0, ended_ms = 0;  // since 1970
  std::span<const SpanAttribute> attributes = {};
  std::optional<std::string_view> error = {};  // the status' message
  std::optional<TraceParent> link = {};
  std::string_view trace_state = {};
};

std::string otlp_head(const std::map<std::string, std::string>& resource, std::string_view version);
// Appends to a head or to another span. Texts are cut at 1 KiB, and bytes that are no UTF-8 become U+FFFD.
void put_span(std::string& out, const Span& span);
inline constexpr std::string_view otlp_tail = "]}]}]}";
inline constexpr std::string_view otlp_empty_request = R"({"resourceSpans":[]})";

// How many spans a collector has rejected, by the body of its 2xx answer. Nothing: that is no OTLP answer.
std::optional<uint64_t> rejected_spans_of(std::string_view body);

// What a collector's answer says went wrong. A body that is no JSON object is taken whole.
std::string collector_error_of(std::string_view body);

}  // namespace bellhop::proto
