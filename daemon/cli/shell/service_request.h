// ServiceRequest: one request of `bellhop work --post` to the user's web service, by libcurl. If it gets no
// byte of an answer on a kept connection, libcurl repeats it on a new one, and only that counts. It uses no
// proxy, follows no redirect, and sends no `Expect`. Both bodies are files, so their size takes no memory.
// One thread.
#pragma once

#include <curl/curl.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/cli/shell/service_answer.h"
#include "daemon/httpio/authorities.h"

namespace bellhop {

// What successive requests share: libcurl's handles, and at most one connection, which ends with this object.
struct ServiceConnection {
  std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)> multi{curl_multi_init(), curl_multi_cleanup};
  std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> easy{curl_easy_init(), curl_easy_cleanup};
  std::chrono::steady_clock::time_point made_at = std::chrono::steady_clock::now();
};

class ServiceRequest {
 public:
  // `authorities` is null for http://. It outlives this object, and so does `connection`.
  ServiceRequest(ServiceConnection& connection, const std::string& url, Authorities* authorities);
  // Closes the connection of a request that is under way. The service may go on with the request.
  ~ServiceRequest();
  ServiceRequest(const ServiceRequest&) = delete;
  ServiceRequest& operator=(const ServiceRequest&) = delete;

  // Call one of these two, once.
  // Only connects. A success ends as `whole`, with the status 0.
  void start_connecting();
  // Sends the whole file `payload_fd`. `headers` has a content type. If the answer is a result, its body goes
  // to `result_fd`, unless that is negative.
  void start_posting(const std::vector<proto::HttpHeader>& headers, int payload_fd, int result_fd,
                     uint64_t result_bytes_max);

  // Waits for the service, for `wake_fds` or for `ms`, and moves bytes. Nothing: the request is under way.
  std::optional<ServiceAnswer> pump(std::array<int, 2> wake_fds, int ms);
  bool is_connected() const;

 private:
  static size_t read_payload(char* into, size_t, size_t bytes_max, void* self);
  static size_t take_header(char* bytes, size_t, size_t count, void* self);
  static size_t take_body(char* bytes, size_t, size_t count, void* self);
  static int rewind_payload(void* self, curl_off_t offset, int);
  void set(CURLoption option, auto value) { curl_easy_setopt(easy_, option, value); }
  ServiceAnswer finish(CURLcode code);
  ServiceAnswer::End end_of(CURLcode code) const;
  bool has_whole_body() const;
  bool is_unframed_result() const;

  CURL* const easy_;
  CURLM* const multi_;
  curl_slist* headers_ = nullptr;
  int payload_fd_ = -1, result_fd_ = -1;
  uint64_t sent_bytes_ = 0, result_bytes_max_ = 0, head_bytes_ = 0;
  bool has_begun_ = false;
  bool has_head_ = false;  // of the final answer
  Buffer small_payload_;
  std::optional<ServiceAnswer::End> own_end_;  // why a callback has ended the request
  ServiceAnswer answer_;
};

}  // namespace bellhop
