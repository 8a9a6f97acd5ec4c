#include "daemon/base/write_fully.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

namespace bellhop {

Result<void> write_fully(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::write(fd, bytes.data(), bytes.size());
    if (count >= 0) {
      bytes.remove_prefix(static_cast<size_t>(count));
    } else if (errno == EAGAIN) {  // a parent may hand down a pipe that does not block
      pollfd room{fd, POLLOUT, 0};
      ::poll(&room, 1, -1);
    } else if (errno != EINTR) {
      return Error{std::generic_category().message(errno)};
    }
  }
  return {};
}

}  // namespace bellhop
