#include "daemon/httpio/curl_loop.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <string>
#include <utility>

#include "daemon/base/signals_blocked.h"

namespace bellhop {

namespace {
constexpr long idle_connections_max = 64;
// An address that works is kept through a short outage of DNS. After a failure, it may have changed.
constexpr long name_cache_s = 60, short_name_cache_s = 5;
constexpr size_t free_lookups_max = 160;  // more than a store has requests at once
constexpr uint64_t lookup_pause_ms = 1000;
constexpr std::chrono::microseconds backlog_turn_max{500};
// From libcurl 8.20 on, the end of the loop waits for name lookups unless CURLMOPT_QUICK_EXIT is set. The
// installed library may be newer than its headers. An older one ignores the number.
constexpr auto multi_quick_exit = static_cast<CURLMoption>(21);
#if LIBCURL_VERSION_NUM >= 0x081400
static_assert(multi_quick_exit == CURLMOPT_QUICK_EXIT);
#endif

// 0: it is no open socket.
ino_t socket_inode(int fd) {
  struct stat status{};
  return ::fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
}
}  // namespace

Result<std::unique_ptr<CurlLoop>> CurlLoop::open(const char* user) {
  // Not at the program's start, since it takes memory. Any thread may call it, and more than once.
  if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
    return Error{std::string("cannot initialise libcurl for ") + user};
  std::unique_ptr<CurlLoop> self(new CurlLoop);
  if (const int error = uv_loop_init(&self->loop_); error != 0)
    return Error{std::string("cannot open a loop: ") + uv_strerror(error)};
  self->running_ = true;
  self->timer_ = Timer(&self->loop_, [owner = self.get()] { owner->act(CURL_SOCKET_TIMEOUT, 0); });
  auto mailbox = Mailbox::open(&self->loop_, [owner = self.get()] { owner->run_backlog(); });
  self->multi_ = curl_multi_init();
  if (mailbox) self->mailbox_ = mailbox.value();
  bool started = false;
  if (mailbox && self->multi_ != nullptr) {
    curl_multi_setopt(self->multi_, CURLMOPT_SOCKETFUNCTION, &CurlLoop::on_socket);
    curl_multi_setopt(self->multi_, CURLMOPT_SOCKETDATA, self.get());
    curl_multi_setopt(self->multi_, CURLMOPT_TIMERFUNCTION, &CurlLoop::on_timer);
    curl_multi_setopt(self->multi_, CURLMOPT_TIMERDATA, self.get());
    curl_multi_setopt(self->multi_, CURLMOPT_MAXCONNECTS, idle_connections_max);
    curl_multi_setopt(self->multi_, multi_quick_exit, 1L);
    const SignalsBlocked blocked;
    started = pthread_create(&self->thread_, nullptr, &CurlLoop::thread_main, self.get()) == 0;
  }
  if (started) return self;
  if (self->mailbox_) self->mailbox_->close();
  self->timer_.close();
  thread_main(self.get());
  self->running_ = false;
  return Error{std::string("cannot start a thread for ") + user};
}

void* CurlLoop::thread_main(void* self) {
  auto* const owner = static_cast<CurlLoop*>(self);
  uv_run(&owner->loop_, UV_RUN_DEFAULT);
  if (owner->multi_ != nullptr) curl_multi_cleanup(owner->multi_);
  uv_run(&owner->loop_, UV_RUN_DEFAULT);  // sockets that went with it
  uv_loop_close(&owner->loop_);
  return nullptr;
}

void CurlLoop::post(PostedTask task) {
  mailbox_->post([this, task = std::move(task)]() mutable { backlog_.push_back(std::move(task)); });
}

// Tasks take turns with the sockets. Uploads hash their pieces here, and without turns the first request of
// a burst would go out only when the last upload is hashed.
void CurlLoop::run_backlog() {
  const auto until = std::chrono::steady_clock::now() + backlog_turn_max;
  while (!backlog_.empty()) {
    PostedTask task = std::move(backlog_.front());
    backlog_.pop_front();
    task();
    if (std::chrono::steady_clock::now() >= until) break;
  }
  if (!backlog_.empty()) mailbox_->post([] {});
}

void CurlLoop::stop(std::function<void()> last) {
  if (!running_) return;
  post([this, last = std::move(last)] {
    if (last) last();
    timer_.close();
    mailbox_->close();
    backlog_.clear();
  });
  pthread_join(thread_, nullptr);
  running_ = false;
}

CurlLoop::~CurlLoop() {
  stop({});
}

void CurlLoop::add(CurlTransfer& transfer) {
  curl_easy_setopt(transfer.easy(), CURLOPT_PRIVATE, &transfer);
  curl_easy_setopt(transfer.easy(), CURLOPT_SOCKOPTFUNCTION, &CurlLoop::on_open);
  curl_easy_setopt(transfer.easy(), CURLOPT_SOCKOPTDATA, this);
  curl_easy_setopt(transfer.easy(), CURLOPT_CLOSESOCKETFUNCTION, &CurlLoop::on_close);
  curl_easy_setopt(transfer.easy(), CURLOPT_CLOSESOCKETDATA, this);
  // Otherwise the end of a transfer waits for its name lookup, and so does the whole loop.
  curl_easy_setopt(transfer.easy(), CURLOPT_QUICK_EXIT, 1L);
  curl_easy_setopt(transfer.easy(), CURLOPT_DNS_CACHE_TIMEOUT,
                   now_ms() < short_name_cache_until_ms_ ? short_name_cache_s : name_cache_s);
  curl_multi_add_handle(multi_, transfer.easy());
}

void CurlLoop::remove(CurlTransfer& transfer) {
  shorten_name_cache();  // it may have stalled
  if (const auto fd = socket_of(transfer)) discard_send_queue_at_close(*fd);
  curl_multi_remove_handle(multi_, transfer.easy());
}

// CURLINFO_ACTIVESOCKET knows the socket only after the transfer has ended.
std::optional<curl_socket_t> CurlLoop::socket_of(const CurlTransfer& transfer) const {
  for (const auto& [fd, connection] : connections_) {
    if (connection.user == transfer.easy() && connection.inode == socket_inode(fd)) return fd;
  }
  return {};
}

SendQueue CurlLoop::send_queue(const CurlTransfer& transfer) const {
  const auto fd = socket_of(transfer);
  return fd ? send_queue_of(*fd) : SendQueue{};
}

void CurlLoop::shorten_name_cache() {
  short_name_cache_until_ms_ = now_ms() + name_cache_s * 1000;
}

// libcurl 7.88 cannot be told to empty its pool. But it checks a connection before reusing it.
void CurlLoop::drop_idle_connections() {
  for (const auto& [fd, connection] : connections_) {
    if (connection.user == nullptr && connection.inode == socket_inode(fd)) ::shutdown(fd, SHUT_RDWR);
  }
}

bool CurlLoop::admit_lookup() {
  if (lookups_since_connect_ >= free_lookups_max && now_ms() < last_lookup_ms_ + lookup_pause_ms)
    return false;
  lookups_since_connect_++;
  last_lookup_ms_ = now_ms();
  return true;
}

int CurlLoop::on_open(void* self, curl_socket_t fd, curlsocktype) {
  static_cast<CurlLoop*>(self)->lookups_since_connect_ = 0;
  static_cast<CurlLoop*>(self)->connections_[fd] = {socket_inode(fd)};
  return CURL_SOCKOPT_OK;
}

int CurlLoop::on_close(void* self, curl_socket_t fd) {
  static_cast<CurlLoop*>(self)->connections_.erase(fd);
  return ::close(fd);
}

int CurlLoop::on_socket(CURL* easy, curl_socket_t fd, int what, void* self, void* socket) {
  auto* const owner = static_cast<CurlLoop*>(self);
  auto* poll = static_cast<Poll*>(socket);  // libcurl keeps it for the socket
  if (owner->connections_.contains(fd))
    owner->connections_[fd].user = what == CURL_POLL_REMOVE ? nullptr : easy;
  if (what == CURL_POLL_REMOVE) {
    delete poll;
    return 0;
  }
  if (poll == nullptr) {
    const auto ready = [owner, fd](int events) {
      if (events < 0) return owner->act(fd, CURL_CSELECT_ERR);
      owner->act(fd, ((events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
                         ((events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0));
    };
    auto opened = std::make_unique<Poll>();
    if (opened->open(&owner->loop_, fd, ready) != 0) return -1;
    poll = opened.release();
    curl_multi_assign(owner->multi_, fd, poll);
  }
  poll->want(((what & CURL_POLL_IN) != 0 ? UV_READABLE : 0) |
             ((what & CURL_POLL_OUT) != 0 ? UV_WRITABLE : 0));
  return 0;
}

int CurlLoop::on_timer(CURLM*, long timeout_ms, void* self) {
  Timer& timer = static_cast<CurlLoop*>(self)->timer_;
  if (timeout_ms < 0)
    timer.stop();
  else
    timer.start(static_cast<uint64_t>(timeout_ms));
  return 0;
}

void CurlLoop::act(curl_socket_t fd, int events) {
  int running = 0;
  curl_multi_socket_action(multi_, fd, events, &running);
  int queued = 0;
  while (const CURLMsg* message = curl_multi_info_read(multi_, &queued)) {
    if (message->msg != CURLMSG_DONE) continue;
    CURL* const easy = message->easy_handle;
    const CURLcode code = message->data.result;
    long status = 0;
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    if (code != CURLE_OK || (status >= 400 && status != 404)) shorten_name_cache();
    char* transfer = nullptr;
    curl_easy_getinfo(easy, CURLINFO_PRIVATE, &transfer);
    curl_multi_remove_handle(multi_, easy);
    reinterpret_cast<CurlTransfer*>(transfer)->ended(code);
  }
}

}  // namespace bellhop
