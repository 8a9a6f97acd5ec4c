#include "daemon/listen/greeter.h"

#include <sys/socket.h>

#include <cerrno>
#include <optional>
#include <utility>

#include "daemon/log/trouble.h"
#include "proto/amqp10/frame.h"

namespace bellhop {

namespace {

// Nothing: too little has come yet. 0: the peer has gone. The bytes stay where they are, but for the
// beginning of what may be a header of AMQP 1.0: unread, it would wake the loop again and again.
std::optional<char> first_byte(Accepted& accepted) {
  char bytes[sizeof proto::amqp10::amqp_header];
  const int fd = accepted.fd.get();
  const ssize_t count = ::recv(fd, bytes, sizeof bytes - accepted.received.size(), MSG_PEEK | MSG_DONTWAIT);
  if (count < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return std::nullopt;
  if (count <= 0) return '\0';
  const std::string start = accepted.received + std::string(bytes, static_cast<size_t>(count));
  accepted.is_amqp10 = as_text(proto::amqp10::amqp_header).starts_with(start) ||
                       as_text(proto::amqp10::sasl_header).starts_with(start);
  if (!accepted.is_amqp10 || start.size() == sizeof bytes) return start.front();
  if (::recv(fd, bytes, static_cast<size_t>(count), MSG_DONTWAIT) != count) return '\0';
  accepted.received = start;
  return std::nullopt;
}

}  // namespace

void Greeter::take(Accepted accepted, char first) {
  if (first == '\0') return;
  const bool is_http = first > 'A' && first <= 'Z';
  (is_http ? http_ : amqp_)(std::move(accepted));
}

void Greeter::greet(Accepted accepted, uint64_t timeout_ms) {
  if (const auto first = first_byte(accepted)) return take(std::move(accepted), *first);
  if (waiting_.size() >= waiting_max) {
    const Accepted oldest = release(waiting_.begin());
    tell_trouble("connection refused", "silent", "too many connections say nothing: the oldest is closed",
                 {{"peer", oldest.peer}, {"waiting", waiting_max}});
  }
  const auto place = waiting_.emplace(waiting_.end());
  place->accepted = std::move(accepted);
  const auto readable = [this, place](int) {
    if (const auto first = first_byte(place->accepted)) take(release(place), *first);
  };
  if (place->poll.open(loop_, place->accepted.fd.get(), readable) != 0) {
    release(place);
    return;
  }
  place->poll.want(UV_READABLE);
  place->timeout = Timer(loop_, [this, place] {
    const Accepted silent = release(place);
    tell_trouble("connection refused", "silent", "a connection that said nothing is closed",
                 {{"peer", silent.peer}, {"limit", "limits.handshake_timeout"}});
  });
  place->timeout.start(timeout_ms);
}

Accepted Greeter::release(Place place) {
  Accepted accepted = std::move(place->accepted);
  waiting_.erase(place);
  return accepted;
}

}  // namespace bellhop
