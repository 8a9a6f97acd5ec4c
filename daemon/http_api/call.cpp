#include "daemon/http_api/call.h"

#include "daemon/base/printable.h"
#include "proto/problem_json.h"
#include "proto/text.h"

namespace bellhop {

std::string_view Call::header(std::string_view name) const {
  for (const proto::HttpHeader& each : headers) {
    if (equals_ignoring_case(each.name, name)) return each.value;
  }
  return {};
}

Answer problem(unsigned status, std::string_view detail, unsigned retry_after_s) {
  Answer answer{status, {{"Content-Type", std::string(proto::problem_content_type)}}};
  if (retry_after_s != 0) answer.headers.push_back({"Retry-After", std::to_string(retry_after_s)});
  answer.body = printable_json(proto::problem_json(static_cast<int>(status), detail));
  return answer;
}

std::string last_words(const Answer& answer) {
  std::string text = "HTTP/1.1 " + std::to_string(answer.status) + " ";
  text += proto::http_reason(static_cast<int>(answer.status));
  for (const proto::HttpHeader& each : answer.headers) text += "\r\n" + each.name + ": " + each.value;
  text += "\r\nConnection: close\r\nContent-Length: " + std::to_string(answer.body.size()) + "\r\n\r\n";
  return text + answer.body;
}

}  // namespace bellhop
