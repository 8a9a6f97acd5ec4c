// What the HTTP door reads of a request's head, beside the message's properties (http_message_fuzz.cpp): path
// and query, times, the body's length, login and host; and what it makes of them. The input is the target in
// its first line, then lines of name:value.
#include <nlohmann/json.hpp>

#include "config/units.h"
#include "daemon/http_api/access_headers.h"
#include "daemon/http_api/framing.h"
#include "daemon/http_api/may_share.h"
#include "daemon/http_api/result_header.h"
#include "daemon/http_api/target.h"
#include "daemon/pipeline/park.h"
#include "proto/percent.h"
#include "proto/problem_json.h"
#include "proto/stack_trace.h"
#include "proto/table.h"
#include "proto/utf8.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto;
using fuzz::check;

namespace {

std::string_view take_until(std::string_view& text, char end) {
  const std::string_view part = text.substr(0, text.find(end));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

// An error quotes the client's bytes.
void refuse(const std::string& error) {
  check(nlohmann::json::accept(problem_json(400, error)));
}

void take_target(std::string_view text) {
  const auto target = read_target(text);
  if (!target) return refuse(target.error());
  std::string written;
  for (const std::string& each : target.value().path) written += "/" + percent_encoded(each);
  written += "?";
  for (const auto& [name, value] : target.value().query) {
    written += percent_encoded(name) + "=" + percent_encoded(value) + "&";
    if (const auto ms = config::parse_time_ms(value))
      check(config::parse_time_ms(config::show_time(ms.value())).value() == ms.value());
  }
  const auto again = read_target(written);
  check(again.ok() && again.value().path == target.value().path &&
        again.value().query == target.value().query);
}

ContentHeader well_formed(const Buffer& payload) {
  const auto header = decode_content_header(payload);
  check(header.ok() && table_is_well_formed(header.value().header_fields()));
  return header.value();
}

// The first half of the headers is the leased message, the second half the request about it.
void settle(std::span<const HttpHeader> headers, std::string_view reason) {
  const auto input = content_header_of_http(headers.first(headers.size() / 2), 1);
  const auto request = content_header_of_http(headers.subspan(headers.size() / 2), 2);
  if (!input || !request) return;
  may_share_connection("", request.value());
  const Buffer result = result_header(well_formed(request.value()), well_formed(input.value()), 1);
  check(well_formed(result).body_bytes == 2);
  const Buffer park = park_header(well_formed(input.value()), reason, 1);
  const auto why = field_string(find_field(well_formed(park).header_fields(), error_header).value()).value();
  check(why.size() <= reason_bytes_max && find_invalid_utf8(why) == std::string_view::npos);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string_view text = as_text(Bytes(data, size));
  const std::string_view target = take_until(text, '\n');
  take_target(target);
  std::vector<HttpHeader> headers;
  while (!text.empty()) {
    std::string_view value = take_until(text, '\n');
    const std::string_view name = take_until(value, ':');
    headers.push_back({std::string(name), std::string(value)});
    check(basic_login(value).size() <= value.size());
    is_own_host(value, "bellhop.example");
  }
  if (const auto framing = body_framing(headers); !framing) refuse(framing.error());
  settle(headers, target);
  return 0;
}
