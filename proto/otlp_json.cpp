#include "proto/otlp_json.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "proto/json_members.h"
#include "proto/stack_trace.h"
#include "proto/text.h"

namespace bellhop::proto {

namespace {

constexpr size_t span_text_bytes_max = 1024;

void put_json_number(std::string& out, uint64_t number) {
  std::array<char, 20> digits{};
  out.append(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), number).ptr);
}

void put_nanoseconds(std::string& out, int64_t time_ms) {
  put_json_number(out, static_cast<uint64_t>(std::max<int64_t>(time_ms, 0)) * 1'000'000);
}

void put_span_ids(std::string& out, const TraceId& trace, const SpanId& span) {
  put_hex(out += R"({"traceId":")", trace);
  put_hex(out += R"(","spanId":")", span);
}

void begin_element(std::string& out) {
  if (out.back() != '[') out += ',';
}

void put_attribute(std::string& out, const SpanAttribute& attribute) {
  if (attribute.text.empty() && !attribute.number) return;
  begin_element(out);
  out.append(R"({"key":")").append(attribute.key);
  if (attribute.number) {
    put_json_number(out += R"(","value":{"intValue":")", *attribute.number);
    out += "\"}}";
  } else {
    put_json_string(out += R"(","value":{"stringValue":)", attribute.text.substr(0, span_text_bytes_max));
    out += "}}";
  }
}

std::string_view member_named(std::string_view object, std::string_view quoted_key) {
  if (object.empty() || !is_json_object(object)) return {};
  for (const JsonMember& member : json_members(object)) {
    if (member.key == quoted_key) return member.value;
  }
  return {};
}

}  // namespace

std::string otlp_head(const std::map<std::string, std::string>& resource, std::string_view version) {
  std::string out = R"({"resourceSpans":[{"resource":{"attributes":[)";
  for (const auto& [key, text] : resource) {
    begin_element(out);
    out += R"({"key":)" + json_quoted(key) + R"(,"value":{"stringValue":)" + json_quoted(text) + "}}";
  }
  put_json_string(out += R"(]},"scopeSpans":[{"scope":{"name":"bellhop","version":)", version);
  return out.append(R"(},"schemaUrl":")").append(otel_schema_url).append(R"(","spans":[)");
}

void put_span(std::string& out, const Span& span) {
  begin_element(out);
  put_span_ids(out, span.trace, span.id);
  if (span.parent) put_hex(out += R"(","parentSpanId":")", *span.parent);
  put_json_string(out += R"(","name":)", span.name.substr(0, span_text_bytes_max));
  put_nanoseconds(out += R"(,"kind":1,"startTimeUnixNano":")", span.began_ms);
  put_nanoseconds(out += R"(","endTimeUnixNano":")", span.ended_ms);
  out += R"(","attributes":[)";
  for (const SpanAttribute& attribute : span.attributes) put_attribute(out, attribute);
  out += ']';
  if (!span.trace_state.empty()) put_json_string(out += R"(,"traceState":)", span.trace_state);
  if (span.link) {
    put_span_ids(out += R"(,"links":[)", span.link->trace, span.link->span);
    out += "\"}]";
  }
  if (span.error) {
    put_json_string(out += R"(,"status":{"code":2,"message":)",
                    shortened_reason(*span.error, span_text_bytes_max));
    out += '}';
  }
  out += '}';
}

std::optional<uint64_t> rejected_spans_of(std::string_view body) {
  body = trimmed(body);
  if (body.empty()) return 0;
  if (!is_json(body, 16) || !is_json_object(body)) return std::nullopt;
  const std::string_view count =
      member_named(member_named(body, R"("partialSuccess")"), R"("rejectedSpans")");
  if (count.empty() || count == "null") return 0;
  return whole_number<uint64_t>(json_text(count).value_or(""));
}

std::string collector_error_of(std::string_view body) {
  body = trimmed(body);
  if (!is_json(body, 16) || !is_json_object(body)) return std::string(body);
  for (const std::string_view text :
       {member_named(member_named(body, R"("partialSuccess")"), R"("errorMessage")"),
        member_named(body, R"("message")"), member_named(body, R"("error")")}) {
    if (!text.empty()) return json_text(text).value_or("");
  }
  return {};
}

}  // namespace bellhop::proto
