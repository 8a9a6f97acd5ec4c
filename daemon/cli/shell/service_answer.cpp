#include "daemon/cli/shell/service_answer.h"

#include <algorithm>

#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop {

namespace {

constexpr size_t body_reason_bytes_max = 800;
// By default nginx takes 8 KiB for one header, and gunicorn a little less.
constexpr size_t usual_head_bytes_max = 8000;

// Null: this status is no reason to wait.
const char* advice_for_waiting(long status) {
  if (status / 100 == 3) return "; work follows no redirect, so give --post the final URL";
  if (status == 401 || status == 403) return "; check the credentials in --post-headers";
  if (status == 404)
    return "; check the path in --post. A handler must refuse a message with 422, since 404 blocks the queue";
  if (status == 405) return "; check the path in --post, which must accept POST";
  return status == 429 || status == 502 || status == 503 ? "" : nullptr;
}

std::string with_body(const std::string& what, const ServiceAnswer& answer) {
  std::string_view text = proto::cut_text(answer.body_start, body_reason_bytes_max);
  text = trimmed(text.substr(0, proto::find_invalid_utf8(text)));
  return text.empty() ? what : what + ": " + std::string(text);
}

}  // namespace

bool ServiceAnswer::is_result() const {
  return status / 100 == 2 && std::ranges::any_of(headers, [](const proto::HttpHeader& each) {
           return each.name == "bellhop-result" && equals_ignoring_case(each.value, "true");
         });
}

WorkVerdict judge_answer(const ServiceAnswer& answer, size_t request_head_bytes) {
  using End = ServiceAnswer::End;
  using Kind = WorkVerdict::Kind;
  const long status = answer.status;
  const std::string said = "status " + std::to_string(status);
  if (answer.end == End::local_failure) return {Kind::give_up, answer.problem};
  if (answer.end == End::not_connected) return {Kind::put_back, "cannot connect (" + answer.problem + ")"};
  if (answer.end == End::unread)
    return {Kind::put_back, "the service closed the connection before it had read the request"};
  if (answer.end == End::not_http)
    return {Kind::put_back, "the answer is not HTTP; check the port in --post"};
  if (const char* const advice = advice_for_waiting(status)) return {Kind::put_back, said + advice};
  if (answer.end == End::too_large) return {Kind::park, "the result is too large: " + answer.problem};
  if (status == 413) return {Kind::park, with_body(said + " (raise the service's limit for bodies)", answer)};
  if (status == 415)
    return {Kind::park, with_body(said + " (the service refuses the content type or encoding)", answer)};
  if (status == 431 || (status == 400 && request_head_bytes > usual_head_bytes_max))
    return {Kind::park, with_body(said + " (check the service's limit for headers)", answer)};
  if (status / 100 == 2 && answer.end == End::whole) return {Kind::done};
  if (status / 100 == 4 && status != 408 && status != 409) return {Kind::fail, with_body(said, answer)};
  if (status < 400) return {Kind::crash, "no whole answer from the service (" + answer.problem + ")"};
  return {Kind::crash, with_body(said, answer)};
}

}  // namespace bellhop
