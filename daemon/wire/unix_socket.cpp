#include "daemon/wire/unix_socket.h"

#include <sys/socket.h>

#include "daemon/os/socket_address.h"

namespace bellhop {

namespace {

// Linux doubles it. Its usual net.core.wmem_max allows no more.
constexpr int wanted_bytes = 208 * 1024;

}  // namespace

std::optional<size_t> widen_unix_socket(int fd) {
  if (socket_option_of(fd, SO_DOMAIN) != AF_UNIX) return {};
  ::setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &wanted_bytes, sizeof wanted_bytes);
  const int buffer_bytes = socket_option_of(fd, SO_SNDBUF).value_or(0);
  if (buffer_bytes <= 0) return {};
  // Linux charges the sender for a packet until the peer has read all of it. It takes another only while the
  // buffer is not full, and a packet has at most half the buffer's size (unix_stream_sendmsg).
  return static_cast<size_t>(buffer_bytes) * 3 / 2;
}

}  // namespace bellhop
