#include "daemon/cli/shell/service_request.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "daemon/base/write_fully.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/read_fully.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr long transfer_buffer_bytes = 64L * 1024, connect_ms_max = 5000;
constexpr size_t answer_head_bytes_max = size_t{64} * 1024, body_start_bytes_max = size_t{16} * 1024;
// Such a payload goes out with the request's head, in one write.
constexpr off_t held_payload_bytes_max = off_t{32} * 1024;

// libcurl's own words for these failures name no remedy.
const char* advice_for(CURLcode code) {
  if (code == CURLE_SSL_CONNECT_ERROR) return "; if this port has no TLS, write http:// in --post";
  if (code == CURLE_PEER_FAILED_VERIFICATION)
    return "; the certificate must name the host in --post, and SSL_CERT_FILE can name its authority";
  return "";
}

}  // namespace

ServiceRequest::ServiceRequest(ServiceConnection& connection, const std::string& url,
                               Authorities* authorities)
    : easy_(connection.easy.get()), multi_(connection.multi.get()) {
  set(CURLOPT_URL, url.c_str());
  set(CURLOPT_PROXY, "");  // whatever the environment says
  // NOLINTNEXTLINE(readability-redundant-casting): libcurl 7 has an enum here
  set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_CONNECTTIMEOUT_MS, connect_ms_max);
  set(CURLOPT_TCP_KEEPALIVE, 1L);
  if (authorities != nullptr) authorities->use_in(easy_);
}

ServiceRequest::~ServiceRequest() {
  curl_multi_remove_handle(multi_, easy_);
  if (easy_ != nullptr) curl_easy_reset(easy_);
  curl_slist_free_all(headers_);
}

void ServiceRequest::start_connecting() {
  set(CURLOPT_CONNECT_ONLY, 1L);
  curl_multi_add_handle(multi_, easy_);
}

void ServiceRequest::start_posting(const std::vector<proto::HttpHeader>& headers, int payload_fd,
                                   int result_fd, uint64_t result_bytes_max) {
  payload_fd_ = payload_fd;
  const off_t payload_bytes = std::max<off_t>(0, ::lseek(payload_fd, 0, SEEK_END));
  result_fd_ = result_fd;
  result_bytes_max_ = result_bytes_max;
  // To libcurl, "Name:" removes a header, and "Name;" is an empty one.
  headers_ = curl_slist_append(headers_, "Expect:");
  for (const auto& [name, value] : headers) {
    const std::string line = value.empty() ? name + ";" : std::string(name).append(": ").append(value);
    headers_ = curl_slist_append(headers_, line.c_str());
  }
  set(CURLOPT_HTTPHEADER, headers_);
  set(CURLOPT_USERAGENT, "bellhop");
  set(CURLOPT_POST, 1L);
  set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(payload_bytes));
  if (payload_bytes != 0 && payload_bytes <= held_payload_bytes_max) {
    small_payload_.resize(static_cast<size_t>(payload_bytes));
    // After a failure the callback tries again, and reports it.
    if (const auto count = read_fully(payload_fd, 0, small_payload_.data(), small_payload_.size());
        count && count.value() == small_payload_.size())
      set(CURLOPT_POSTFIELDS, small_payload_.data());
  }
  set(CURLOPT_BUFFERSIZE, transfer_buffer_bytes);
  set(CURLOPT_UPLOAD_BUFFERSIZE, transfer_buffer_bytes);
  set(CURLOPT_READFUNCTION, read_payload);
  set(CURLOPT_HEADERFUNCTION, take_header);
  set(CURLOPT_WRITEFUNCTION, take_body);
  set(CURLOPT_SEEKFUNCTION, rewind_payload);
  for (const CURLoption each : {CURLOPT_READDATA, CURLOPT_HEADERDATA, CURLOPT_WRITEDATA, CURLOPT_SEEKDATA})
    set(each, this);
  curl_multi_add_handle(multi_, easy_);
}

std::optional<ServiceAnswer> ServiceRequest::pump(std::array<int, 2> wake_fds, int ms) {
  std::array<curl_waitfd, 2> wakes{{{wake_fds[0], CURL_WAIT_POLLIN, 0}, {wake_fds[1], CURL_WAIT_POLLIN, 0}}};
  int running = 1, queued = 0;
  const auto perform = [this, &running] { return curl_multi_perform(multi_, &running) == CURLM_OK; };
  if (easy_ == nullptr || (!std::exchange(has_begun_, true) && !perform())) return finish(CURLE_FAILED_INIT);
  if (running != 0 &&
      (curl_multi_wait(multi_, wakes.data(), wakes.size(), ms, nullptr) != CURLM_OK || !perform()))
    return finish(CURLE_FAILED_INIT);
  if (running != 0) return std::nullopt;
  const CURLMsg* const ended = curl_multi_info_read(multi_, &queued);
  return finish(ended == nullptr ? CURLE_FAILED_INIT : ended->data.result);
}

bool ServiceRequest::is_connected() const {
  long request_bytes = 0;
  curl_easy_getinfo(easy_, CURLINFO_REQUEST_SIZE, &request_bytes);
  return request_bytes != 0;
}

size_t ServiceRequest::read_payload(char* into, size_t, size_t bytes_max, void* self) {
  auto& request = *static_cast<ServiceRequest*>(self);
  const auto count =
      read_fully(request.payload_fd_, request.sent_bytes_, reinterpret_cast<uint8_t*>(into), bytes_max);
  if (!count) {
    request.own_end_ = ServiceAnswer::End::local_failure;
    request.answer_.problem = "cannot read the payload: " + count.error();
    return CURL_READFUNC_ABORT;
  }
  request.sent_bytes_ += count.value();
  return count.value();
}

size_t ServiceRequest::take_header(char* bytes, size_t, size_t count, void* self) {
  auto& request = *static_cast<ServiceRequest*>(self);
  ServiceAnswer& answer = request.answer_;
  request.head_bytes_ += count;
  if (request.head_bytes_ > answer_head_bytes_max) {
    request.own_end_ = ServiceAnswer::End::too_large;
    answer.problem = "its headers exceed " + std::to_string(answer_head_bytes_max) + " bytes";
    return 0;
  }
  if (request.has_head_) return count;  // a trailer comes too late to say what the body is
  const std::string_view line(bytes, count);
  if (const size_t colon = line.find(':'); colon != std::string_view::npos) {
    answer.headers.push_back(
        {lower_case(line.substr(0, colon)), std::string(trimmed(line.substr(colon + 1)))});
  } else if (line == "\r\n" || line == "\n") {
    long status = 0;
    curl_easy_getinfo(request.easy_, CURLINFO_RESPONSE_CODE, &status);
    request.has_head_ = status >= 200;
    if (request.has_head_)
      answer.status = status;
    else
      answer.headers.clear();
  }
  return count;
}

size_t ServiceRequest::take_body(char* bytes, size_t, size_t count, void* self) {
  auto& request = *static_cast<ServiceRequest*>(self);
  ServiceAnswer& answer = request.answer_;
  answer.body_bytes += count;
  if (request.result_fd_ < 0 || !answer.is_result()) {
    answer.body_start.append(bytes, std::min(count, body_start_bytes_max - answer.body_start.size()));
    // The status of a failure is its verdict, and the rest of its body may never end.
    return answer.status / 100 == 2 || answer.body_start.size() < body_start_bytes_max ? count : 0;
  }
  if (answer.body_bytes > request.result_bytes_max_) {
    request.own_end_ = ServiceAnswer::End::too_large;
    answer.problem = "it exceeds limits.message_bytes (" + std::to_string(request.result_bytes_max_) + ")";
    return 0;
  }
  const auto written = write_fully(request.result_fd_, {bytes, count});
  if (written) return count;
  request.own_end_ = ServiceAnswer::End::local_failure;
  answer.problem = "cannot write the service's result: " + written.error();
  return 0;
}

int ServiceRequest::rewind_payload(void* self, curl_off_t offset, int) {
  static_cast<ServiceRequest*>(self)->sent_bytes_ = static_cast<uint64_t>(offset);
  return CURL_SEEKFUNC_OK;
}

ServiceAnswer ServiceRequest::finish(CURLcode code) {
  constexpr int too_large = 100;  // CURLE_TOO_LARGE, which libcurl 7 lacks
  if (code == too_large && !own_end_) {
    own_end_ = ServiceAnswer::End::too_large;
    answer_.problem = "its headers exceed libcurl's limits";
  }
  answer_.end = end_of(code);
  if (answer_.problem.empty() && code != CURLE_OK) {
    long error = 0;
    curl_easy_getinfo(easy_, CURLINFO_OS_ERRNO, &error);
    const bool errno_says_more = error != 0 && (code == CURLE_COULDNT_CONNECT || code == CURLE_RECV_ERROR);
    answer_.problem = errno_says_more ? errno_text(static_cast<int>(error)) : curl_easy_strerror(code);
    answer_.problem += advice_for(code);
  }
  curl_off_t retry_after_s = 0;
  curl_easy_getinfo(easy_, CURLINFO_RETRY_AFTER, &retry_after_s);
  answer_.retry_after_s = static_cast<uint64_t>(std::max<curl_off_t>(0, retry_after_s));
  return std::move(answer_);
}

ServiceAnswer::End ServiceRequest::end_of(CURLcode code) const {
  using End = ServiceAnswer::End;
  if (own_end_) return *own_end_;
  if (code == CURLE_URL_MALFORMAT || code == CURLE_FAILED_INIT) return End::local_failure;
  if (has_head_ && code == CURLE_OK) return is_unframed_result() ? End::unframed : End::whole;
  if (has_head_) return has_whole_body() ? End::whole : End::lost;
  if (code == CURLE_OK && payload_fd_ < 0) return End::whole;
  if (!is_connected() || code == CURLE_COULDNT_CONNECT) return End::not_connected;
  if (code == CURLE_UNSUPPORTED_PROTOCOL || code == CURLE_WEIRD_SERVER_REPLY) return End::not_http;
  return End::lost;
}

// A service may answer without reading the payload. The rest of the upload then fails.
bool ServiceRequest::has_whole_body() const {
  curl_off_t announced_bytes = -1;
  curl_easy_getinfo(easy_, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &announced_bytes);
  return answer_.status == 204 || announced_bytes == static_cast<curl_off_t>(answer_.body_bytes);
}

bool ServiceRequest::is_unframed_result() const {
  const auto says_chunked = [](const proto::HttpHeader& each) {
    return each.name == "transfer-encoding" && lower_case(each.value).ends_with("chunked");
  };
  return result_fd_ >= 0 && answer_.is_result() && !has_whole_body() &&
         std::ranges::none_of(answer_.headers, says_chunked);
}

}  // namespace bellhop
