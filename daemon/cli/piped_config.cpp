#include "daemon/cli/piped_config.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "daemon/base/size_text.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

namespace {

constexpr size_t piped_bytes_max = 4 << 20;

Result<config::Source> read_to_end(int fd, const std::string& name) {
  std::string text;
  char chunk[16384];
  while (text.size() <= piped_bytes_max) {
    const ssize_t got = ::read(fd, chunk, sizeof chunk);
    if (got == 0) return config::Source(name, std::move(text));
    if (got < 0 && errno != EINTR) return Error{name + ": cannot be read: " + errno_text(errno)};
    if (got > 0) text.append(chunk, static_cast<size_t>(got));
  }
  return Error{name + ": is larger than " + size_text(piped_bytes_max)};
}

}  // namespace

Result<config::Source> read_if_piped(const config::Source& source) {
  if (source.text) return source;
  if (source.name == "-" || source.name == "/dev/stdin") return read_to_end(STDIN_FILENO, "<stdin>");
  struct stat status{};
  if (::stat(source.name.c_str(), &status) != 0 || !S_ISFIFO(status.st_mode)) return source;
  const FileDescriptor pipe(::open(source.name.c_str(), O_RDONLY | O_CLOEXEC));
  if (!pipe.is_open()) return Error{source.name + ": cannot be read: " + errno_text(errno)};
  return read_to_end(pipe.get(), source.name);
}

}  // namespace bellhop
