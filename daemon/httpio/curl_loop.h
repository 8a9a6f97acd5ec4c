// A thread with a libuv loop that drives libcurl's transfers (curl_multi_socket_action). Each object store
// has one, so that all of its transfers share its connections, and so has the sender of spans.
//
//   any thread: post ─► mailbox ─► backlog ─► loop ─► curl_multi ─► CurlTransfer::ended
#pragma once

#include <curl/curl.h>
#include <pthread.h>
#include <sys/types.h>
#include <uv.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/httpio/authorities.h"
#include "daemon/httpio/send_queue.h"
#include "daemon/os/mailbox.h"
#include "daemon/os/uv_handle.h"
#include "proto/result.h"

namespace bellhop {

// One easy handle under way.
class CurlTransfer {
 public:
  virtual ~CurlTransfer() = default;
  virtual CURL* easy() const = 0;
  // The loop's thread, never inside another callback of libcurl. The transfer is off the loop already.
  virtual void ended(CURLcode code) = 0;
};

class CurlLoop {
 public:
  // An error names the `user`.
  static Result<std::unique_ptr<CurlLoop>> open(const char* user = "an object store");
  // Precondition: stopped, or never used.
  ~CurlLoop();
  CurlLoop(const CurlLoop&) = delete;
  CurlLoop& operator=(const CurlLoop&) = delete;

  // Before the first post(). All transfers trust this bundle besides their own.
  void also_trust(std::string bundle) { extra_bundle_ = std::move(bundle); }
  // Any thread, at any time. Tasks run in order. After stop() they are dropped.
  void post(PostedTask task);
  // Any other thread. Runs `last` as the last task; then the thread ends and is joined. Precondition: no
  // transfer is left when `last` has run.
  void stop(std::function<void()> last);

  // The rest: only the loop's thread.
  uv_loop_t* uv() { return &loop_; }
  uint64_t now_ms() { return uv_now(&loop_); }
  void add(CurlTransfer& transfer);
  // Ends the transfer without calling it, and drops what its socket has not sent yet. Not inside a callback
  // of libcurl.
  void remove(CurlTransfer& transfer);
  // Of the transfer's connection. All zero while it has none.
  SendQueue send_queue(const CurlTransfer& transfer) const;
  // Shuts down the connections that no transfer uses, so that the next transfers make new ones.
  void drop_idle_connections();
  // Whether a transfer may start a name lookup now. libcurl gives each a thread, which outlives a cancelled
  // transfer. So after many lookups without a connection, only one a second may start.
  bool admit_lookup();
  // Those with this bundle. They live as long as the loop.
  Authorities& authorities(const std::string& bundle) {
    return authorities_.try_emplace(bundle, bundle, extra_bundle_).first->second;
  }

 private:
  // libcurl 7.88 closes a socket that has not connected without calling on_close. Its descriptor may then
  // belong to anything in the process, which the inode shows.
  struct Connection {
    ino_t inode = 0;
    const CURL* user = nullptr;  // null while it is idle
  };

  CurlLoop() = default;
  static void* thread_main(void* self);
  static int on_socket(CURL* easy, curl_socket_t fd, int what, void* self, void* socket);
  static int on_open(void* self, curl_socket_t fd, curlsocktype purpose);
  static int on_close(void* self, curl_socket_t fd);
  static int on_timer(CURLM* multi, long timeout_ms, void* self);
  std::optional<curl_socket_t> socket_of(const CurlTransfer& transfer) const;
  void run_backlog();
  void shorten_name_cache();
  void act(curl_socket_t fd, int events);

  uv_loop_t loop_{};
  Timer timer_;
  CURLM* multi_ = nullptr;
  std::map<curl_socket_t, Connection> connections_;
  std::string extra_bundle_;
  std::map<std::string, Authorities> authorities_;
  std::shared_ptr<Mailbox> mailbox_;
  std::deque<PostedTask> backlog_;  // the loop's thread
  size_t lookups_since_connect_ = 0;
  uint64_t last_lookup_ms_ = 0, short_name_cache_until_ms_ = 0;
  pthread_t thread_{};
  bool running_ = false;
};

}  // namespace bellhop
