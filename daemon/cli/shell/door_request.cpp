#include "daemon/cli/shell/door_request.h"

#include <curl/curl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <nlohmann/json.hpp>

#include "daemon/base/epoch.h"
#include "daemon/base/full_path.h"
#include "daemon/base/write_fully.h"
#include "daemon/cli/admin_client.h"
#include "daemon/os/errno_text.h"
#include "proto/json_members.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr long buffer_bytes = 256L * 1024;
constexpr curl_off_t unasked_bytes_max = curl_off_t{64} * 1024;
// libcurl reports ten times for the shortest request. A worker's is better finished than abandoned.
constexpr uint64_t progress_every_ms = 200;

struct Transfer {
  CURL* handle;
  const DoorRequest& request;
  DoorAnswer& answer;
  curl_off_t unsent_bytes = -1;  // negative: not known
  std::chrono::steady_clock::time_point told_at = std::chrono::steady_clock::now();
};

size_t read_body(char* into, size_t, size_t bytes_max, void* raw) {
  auto& transfer = *static_cast<Transfer*>(raw);
  if (transfer.unsent_bytes == 0) return 0;
  if (transfer.unsent_bytes > 0) bytes_max = std::min(bytes_max, static_cast<size_t>(transfer.unsent_bytes));
  pollfd input{transfer.request.body_fd, POLLIN, 0};
  ssize_t count = 0;
  while ((count = ::read(input.fd, into, bytes_max)) < 0 && (errno == EINTR || errno == EAGAIN))
    ::poll(&input, 1, -1);
  if (count < 0 || (count == 0 && transfer.unsent_bytes > 0)) {
    transfer.answer.problem =
        "cannot read the payload: " + (count < 0 ? errno_text(errno) : "the file became shorter");
    return CURL_READFUNC_ABORT;
  }
  if (transfer.unsent_bytes > 0) transfer.unsent_bytes -= count;
  return static_cast<size_t>(count);
}

size_t take_header(char* bytes, size_t, size_t count, void* raw) {
  const std::string_view line(bytes, count);
  const size_t colon = line.find(": ");
  if (colon == std::string_view::npos) return count;
  const std::string name = lower_case(line.substr(0, colon));
  static_cast<Transfer*>(raw)->answer.headers[name] = trimmed(line.substr(colon + 2));
  return count;
}

size_t take_body(char* bytes, size_t, size_t count, void* raw) {
  auto& transfer = *static_cast<Transfer*>(raw);
  long status = 0;
  curl_easy_getinfo(transfer.handle, CURLINFO_RESPONSE_CODE, &status);
  if (status != 200 || transfer.request.payload_fd < 0) {
    transfer.answer.body.append(bytes, count);
    return transfer.answer.body.size() <= proto::json_answer_bytes_max ? count : 0;
  }
  const auto written = write_fully(transfer.request.payload_fd, {bytes, count});
  if (!written) transfer.answer.problem = "cannot write the payload: " + written.error();
  return written ? count : 0;
}

int tell_progress(void* raw, curl_off_t, curl_off_t, curl_off_t total_bytes, curl_off_t sent_bytes) {
  auto& transfer = *static_cast<Transfer*>(raw);
  if (transfer.request.connection != nullptr && ms_since(transfer.told_at) < progress_every_ms) return 0;
  transfer.told_at = std::chrono::steady_clock::now();
  const DoorRequest& request = transfer.request;
  return request.goes_on(static_cast<uint64_t>(sent_bytes), static_cast<uint64_t>(total_bytes)) ? 0 : 1;
}

// A command that another thread starts must not keep this connection open.
curl_socket_t open_socket(void*, curlsocktype, curl_sockaddr* address) {
  return ::socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

// Negative: only its end will tell.
curl_off_t bytes_left_in(int fd) {
  if (fd < 0) return 0;
  struct stat file{};
  if (::fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return -1;
  char first = 0;
  if (file.st_size == 0 && ::pread(fd, &first, 1, 0) == 1) return -1;  // as in /proc
  return std::max<curl_off_t>(0, file.st_size - ::lseek(fd, 0, SEEK_CUR));
}

CURLcode perform(const std::string& socket, Transfer& transfer) {
  const DoorRequest& request = transfer.request;
  const auto set = [&](CURLoption option, auto value) { curl_easy_setopt(transfer.handle, option, value); };
  set(CURLOPT_UNIX_SOCKET_PATH, socket.c_str());
  set(CURLOPT_URL, ("http://bellhop" + request.target).c_str());
  set(CURLOPT_PATH_AS_IS, 1L);  // a routing key may be ".."
  set(CURLOPT_PROXY, "");       // whatever the environment says
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_TIMEOUT_MS, static_cast<long>(request.within_ms));
  set(CURLOPT_BUFFERSIZE, buffer_bytes);
  set(CURLOPT_UPLOAD_BUFFERSIZE, buffer_bytes);
  set(CURLOPT_OPENSOCKETFUNCTION, open_socket);
  set(CURLOPT_READFUNCTION, read_body);
  set(CURLOPT_HEADERFUNCTION, take_header);
  set(CURLOPT_WRITEFUNCTION, take_body);
  set(CURLOPT_XFERINFOFUNCTION, tell_progress);
  set(CURLOPT_NOPROGRESS, request.goes_on ? 0L : 1L);
  for (const CURLoption each :
       {CURLOPT_READDATA, CURLOPT_HEADERDATA, CURLOPT_WRITEDATA, CURLOPT_XFERINFODATA})
    set(each, &transfer);
  if (!request.is_get) {
    // As an upload: libcurl's own POST would call the body a form.
    set(CURLOPT_UPLOAD, 1L);
    set(CURLOPT_CUSTOMREQUEST, "POST");
    set(CURLOPT_INFILESIZE_LARGE, transfer.unsent_bytes);
  }
  curl_slist* headers = nullptr;
  for (const std::string& each : request.headers) headers = curl_slist_append(headers, each.c_str());
  // Waiting for 100 Continue costs a round trip, which pays only for a large body.
  if (request.connection != nullptr && transfer.unsent_bytes > 0 &&
      transfer.unsent_bytes <= unasked_bytes_max)
    headers = curl_slist_append(headers, "Expect:");
  set(CURLOPT_HTTPHEADER, headers);
  const CURLcode code = curl_easy_perform(transfer.handle);
  curl_slist_free_all(headers);
  return code;
}

std::string refusal_in(const DoorAnswer& answer) {
  const auto told = nlohmann::json::parse(answer.body, nullptr, false);
  const auto detail = told.find("detail");
  const bool has_detail = detail != told.end() && detail->is_string();
  return (has_detail ? detail->get<std::string>() : answer.body.substr(0, answer.body.find('\n'))) + " (" +
         std::to_string(answer.status) + ")";
}

}  // namespace

std::string DoorAnswer::header(const std::string& name) const {
  const auto found = headers.find(name);
  return found == headers.end() ? std::string() : found->second;
}

DoorAnswer ask_door(const std::string& socket, const DoorRequest& request) {
  DoorAnswer answer;
  DoorConnection own;
  auto& handle = (request.connection != nullptr ? *request.connection : own).handle;
  if (handle == nullptr) handle = {curl_easy_init(), curl_easy_cleanup};
  Transfer transfer{handle.get(), request, answer, bytes_left_in(request.body_fd)};
  const CURLcode code = handle == nullptr ? CURLE_FAILED_INIT : perform(socket, transfer);
  if (const auto within = proto::check_json_limits(answer.body); !within) {
    answer.problem = socket + ": " + within.error();
  } else if (code == CURLE_OK) {
    curl_easy_getinfo(handle.get(), CURLINFO_RESPONSE_CODE, &answer.status);
    if (answer.status / 100 != 2) answer.problem = refusal_in(answer);
  } else if (const int error = code == CURLE_COULDNT_CONNECT ? try_to_connect(socket) : 0; error != 0) {
    answer.problem = "cannot connect to " + full_path(socket) + ": " + errno_text(error) +
                     " (bellhop must run; --socket PATH says where)" + relative_socket_advice(socket);
  } else if (answer.problem.empty()) {
    answer.problem = "no whole answer from " + socket + ": " + curl_easy_strerror(code);
  }
  if (handle != nullptr) curl_easy_reset(handle.get());  // which keeps the connection
  return answer;
}

}  // namespace bellhop
