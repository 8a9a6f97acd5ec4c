#include "proto/trace_context.h"

#include "proto/table.h"
#include "proto/text.h"

namespace bellhop::proto {

namespace {

constexpr size_t version_at = 0, version_digits = 2;
constexpr size_t trace_at = 3, trace_digits = 32;
constexpr size_t parent_at = 36, parent_digits = 16;
constexpr size_t flags_at = 53, flags_digits = 2;
constexpr size_t traceparent_bytes = 55;

bool are_hex(std::string_view text) {
  return text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

std::string_view trace_header(Bytes header_fields, std::string_view name) {
  constexpr std::string_view annotated = "x-opt-";
  std::string_view text;
  for (TableCursor cursor(header_fields); const auto field = cursor.next();) {
    if (field->name == name) return field_string(*field).value_or("");
    if (field->name.starts_with(annotated) && field->name.substr(annotated.size()) == name)
      text = field_string(*field).value_or("");
  }
  return text;
}

bool are_zeros(std::string_view text) {
  return text.find_first_not_of('0') == std::string_view::npos;
}

}  // namespace

std::string_view trace_id_of(std::string_view traceparent) {
  if (traceparent.size() < traceparent_bytes) return {};
  const std::string_view version = traceparent.substr(version_at, version_digits);
  const std::string_view trace = traceparent.substr(trace_at, trace_digits);
  const std::string_view parent = traceparent.substr(parent_at, parent_digits);
  const std::string_view flags = traceparent.substr(flags_at, flags_digits);
  for (const size_t dash : {trace_at - 1, parent_at - 1, flags_at - 1}) {
    if (traceparent[dash] != '-') return {};
  }
  if (!are_hex(version) || !are_hex(trace) || !are_hex(parent) || !are_hex(flags)) return {};
  if (version == "ff" || are_zeros(trace) || are_zeros(parent)) return {};
  if (traceparent.size() > traceparent_bytes && (version == "00" || traceparent[traceparent_bytes] != '-'))
    return {};
  return trace;
}

std::string_view trace_id_in(Bytes header_fields) {
  return trace_id_of(trace_header(header_fields, traceparent_header));
}

std::optional<TraceParent> decode_traceparent(std::string_view traceparent) {
  TraceParent parent;
  if (read_hex(trace_id_of(traceparent), parent.trace) &&
      read_hex(traceparent.substr(parent_at, parent_digits), parent.span) &&
      read_hex(traceparent.substr(flags_at, flags_digits), {&parent.flags, 1}))
    return parent;
  return std::nullopt;
}

std::optional<TraceParent> traceparent_in(Bytes header_fields) {
  return decode_traceparent(trace_header(header_fields, traceparent_header));
}

std::string_view tracestate_in(Bytes header_fields) {
  const std::string_view text = trace_header(header_fields, tracestate_header);
  return text.size() <= 512 ? text : std::string_view{};
}

std::string encode_traceparent(const TraceParent& parent) {
  return "00-" + to_hex(parent.trace) + "-" + to_hex(parent.span) + "-" + to_hex({&parent.flags, 1});
}

}  // namespace bellhop::proto
