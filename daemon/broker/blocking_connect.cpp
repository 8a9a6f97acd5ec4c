#include "daemon/broker/blocking_connect.h"

#include <poll.h>

#include <cerrno>
#include <cstring>

namespace bellhop {
namespace {

using Clock = std::chrono::steady_clock;

// 0 once `fd` has one of `events`; ECANCELED once `stop_fd` is readable; ETIMEDOUT.
int wait_for(int fd, short events, int stop_fd, Clock::time_point deadline) {
  pollfd waits[2] = {{fd, events, 0}, {stop_fd, POLLIN, 0}};
  int ready;
  do {
    ready = ::poll(waits, 2, static_cast<int>(poll_ms_until(deadline)));
  } while (ready < 0 && errno == EINTR);
  if ((waits[1].revents & POLLIN) != 0) return ECANCELED;
  return ready > 0 ? 0 : ETIMEDOUT;
}

Result<std::vector<Address>> addresses_of(const config::BrokerUrl& url) {
  if (const auto known = Address::without_lookup(url)) return std::vector<Address>{*known};
  return Address::resolve(url.host, url.port);
}

// Empty: done.
std::string handshake(TlsStream& tls, int fd, int stop_fd, Clock::time_point deadline) {
  while (true) {
    const TlsStream::Step step = tls.handshake(fd);
    if (step == TlsStream::Step::done) return "";
    if (step == TlsStream::Step::failed) return tls.error();
    const auto events = static_cast<short>(POLLIN | (tls.has_unsent() ? POLLOUT : 0));
    if (const int error = wait_for(fd, events, stop_fd, deadline); error != 0)
      return std::string("the TLS handshake did not end: ") + std::strerror(error);
  }
}

}  // namespace

Result<Connected> connect_blocking(const config::BrokerUrl& url, const std::shared_ptr<const TlsContext>& tls,
                                   int stop_fd, uint32_t timeout_ms) {
  const auto addresses = addresses_of(url);
  if (!addresses) return Error{addresses.error()};
  std::string reason;
  for (const Address& address : addresses.value()) {
    const auto deadline = Clock::now() + std::chrono::milliseconds(timeout_ms);
    bool connected = false;
    Connected out{begin_connect(address, connected), &url, nullptr};
    const int fd = out.fd.get();
    if (!out.fd.is_open()) {
      reason = address.text() + ": " + std::strerror(errno);
      continue;
    }
    int error = connected ? 0 : wait_for(fd, POLLOUT, stop_fd, deadline);
    if (error == 0 && !connected) error = connect_outcome(fd);
    std::string problem = error == 0 ? "" : std::strerror(error);
    if (problem.empty() && url.transport == config::Transport::tls) {
      out.tls = std::make_unique<TlsStream>(tls, url);
      problem = handshake(*out.tls, fd, stop_fd, deadline);
    }
    if (problem.empty()) return out;
    reason = address.text() + ": " + problem;
    if (wait_for(stop_fd, POLLIN, stop_fd, Clock::now()) == ECANCELED) break;
  }
  return Error{reason};
}

}  // namespace bellhop
