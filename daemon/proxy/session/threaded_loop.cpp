#include "daemon/proxy/session/threaded_loop.h"

#include <sys/socket.h>

#include <algorithm>

#include "daemon/base/fixed_wait.h"
#include "daemon/wire/kernel_socket.h"

namespace bellhop {

namespace {

constexpr uint64_t tick_grid_ms = 250;  // idle sessions of a loop share their wake-ups
const uint64_t tick_ms_max = std::max(fixed_wait_ms("session_tick", 5000), tick_grid_ms);

// Nothing for a Unix socket, whose URL says it all.
std::optional<Address> peer_address_of(int fd) {
  Address address;
  address.size = sizeof address.storage;
  if (::getpeername(fd, reinterpret_cast<sockaddr*>(&address.storage), &address.size) != 0 ||
      address.family() == AF_UNIX)
    return {};
  return address;
}

}  // namespace

uint64_t ThreadedLoop::idle_tick_ms() const {
  return tick_ms_max - now_ms() % tick_grid_ms;
}

std::shared_ptr<Executor> ThreadedLoop::open_mailbox(std::function<void()> after) {
  mailbox_ = Mailbox::behind(thread_->mailbox(), std::move(after));
  return mailbox_;
}

void ThreadedLoop::open_timer(std::function<void()> expired) {
  timer_ = Timer(thread_->loop(), std::move(expired));
}

void ThreadedLoop::close() {
  mailbox_->close();
  timer_.close();
}

std::unique_ptr<Socket> ThreadedLoop::make_socket(FileDescriptor fd, std::unique_ptr<TlsStream> tls) {
  return std::make_unique<KernelSocket>(std::move(fd), std::move(tls));
}

SessionLoop::Connecting ThreadedLoop::connect(const Search& search, Connector::Done done) {
  auto connector = std::make_shared<Connector>(thread_->loop(), search.snapshot.config->broker,
                                               search.snapshot.tls, search.nodes, std::move(done));
  if (search.has_one_round) connector->stop_after_one_round();
  if (search.is_amqp10) connector->speak_amqp10();
  if (search.only_url != nullptr)
    connector->try_only(*search.only_url, peer_address_of(search.same_node_as->fd()));
  return connector;
}

}  // namespace bellhop
