// What the HTTP door parses: a path, JSON headers, HTTP headers, and the content header that it hands out.
// The first octet says which. Promised: what was taken is written as text that a header can hold, and that
// gives the same again.
#include "proto/http_message.h"

#include "proto/percent.h"
#include "proto/table.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto;
using fuzz::check;

namespace {

void decode_path(std::string_view text) {
  const auto segments = path_segments(text);
  if (!segments) return;
  std::string path;
  for (const std::string& each : segments.value()) path += "/" + percent_encoded(each);
  check(path_segments(path).value() == segments.value());
}

void convert_table(Bytes fields) {
  if (!table_is_well_formed(fields)) return;
  const std::string json = json_of_header_fields(fields);
  check(is_plain_header(json));
  const auto again = header_fields_of_json(json);
  check(again.ok());
  // Not the same bytes: any octet but 0 is true, and there are many NaNs.
  check(again.value().size() == fields.size());
  check(json_of_header_fields(again.value()) == json);
}

void hand_out(Bytes payload) {
  const auto message = decode_content_header(payload);
  if (!message || !table_is_well_formed(message.value().header_fields())) return;
  const auto headers = http_headers_of(message.value());
  for (const HttpHeader& each : headers) check(is_plain_header(each.name) && is_plain_header(each.value));
}

// Lines of name:value.
void take_headers(std::string_view text) {
  std::vector<HttpHeader> request;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    const size_t colon = std::min(line.find(':'), line.size());
    request.push_back(
        {std::string(line.substr(0, colon)), std::string(line.substr(std::min(colon + 1, line.size())))});
  }
  const auto payload = content_header_of_http(request, 0);
  if (!payload) return;
  const auto message = decode_content_header(payload.value());
  check(message.ok() && table_is_well_formed(message.value().header_fields()));
  hand_out(payload.value());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const Bytes in(data + 1, size - 1);
  switch (data[0]) {
    case 'p':
      decode_path(as_text(in));
      break;
    case 'j':
      if (const auto fields = header_fields_of_json(as_text(in))) convert_table(fields.value());
      break;
    case 't':
      convert_table(in);
      break;
    case 'c':
      hand_out(in);
      break;
    default:
      take_headers(as_text(in));
  }
  return 0;
}
