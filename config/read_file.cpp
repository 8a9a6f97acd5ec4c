#include "config/read_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

namespace bellhop::config {

namespace {

// Empty for an absolute path.
std::string where_it_was_tried(const std::string& path) {
  std::error_code error;
  const std::filesystem::path folder = std::filesystem::current_path(error);
  if (error || path.starts_with('/')) return "";
  return " (a relative path starts at the working directory, " + folder.string() + ")";
}

Error unreadable(const std::string& path) {
  const int error = errno;
  std::string advice;
  if (error == ENOENT) advice = where_it_was_tried(path) + "; create or mount it first";
  if (error == EACCES) advice = "; let bellhop's user (uid " + std::to_string(::geteuid()) + ") read it";
  return Error{std::string("cannot be read: ") + std::strerror(error) + advice};
}

}  // namespace

Result<std::string> read_file(const std::string& path, size_t bytes_max) {
  // A name with a NUL in it would be another file's.
  if (path.contains('\0')) return Error{"cannot be read: its name has a NUL byte in it"};
  // Without O_NONBLOCK the open of a FIFO would wait for a writer.
  const int fd = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
  if (fd < 0) return unreadable(path);
  struct Closer {
    int fd;
    ~Closer() { ::close(fd); }
  } const closer{fd};
  struct stat info{};
  if (::fstat(fd, &info) != 0) return unreadable(path);
  if (S_ISDIR(info.st_mode)) return Error{"cannot be read: Is a directory"};
  // A pipe or a device may never end, or never begin.
  if (!S_ISREG(info.st_mode)) return Error{"is not a regular file"};
  std::string content;
  char chunk[16384];
  while (true) {
    const ssize_t got = ::read(fd, chunk, sizeof chunk);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return unreadable(path);
    if (got == 0) return content;
    content.append(chunk, static_cast<size_t>(got));
    if (content.size() > bytes_max) return Error{"is larger than " + std::to_string(bytes_max) + " bytes"};
  }
}

}  // namespace bellhop::config
