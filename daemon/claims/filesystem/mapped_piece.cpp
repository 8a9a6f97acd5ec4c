#include "daemon/claims/filesystem/mapped_piece.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <iterator>

namespace bellhop {

namespace {

// Linux 5.14; older headers do not have its name.
constexpr int populate_read = 22;

constexpr uint32_t local[] = {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,       BTRFS_SUPER_MAGIC,
                              F2FS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC};

constexpr size_t probe_every_bytes = 1024 * 1024;

struct Mapping {
  Mapping(std::shared_ptr<FileDescriptor> of, void* start, size_t bytes)
      : file(std::move(of)), at(start), size_bytes(bytes) {}
  Mapping(const Mapping&) = delete;
  Mapping& operator=(const Mapping&) = delete;
  ~Mapping() { munmap(at, size_bytes); }

  const std::shared_ptr<FileDescriptor> file;
  void* const at;
  const size_t size_bytes;
};

}  // namespace

bool is_local(int fd) {
  struct statfs status{};
  return fstatfs(fd, &status) == 0 && std::find(std::begin(local), std::end(local),
                                                static_cast<uint32_t>(status.f_type)) != std::end(local);
}

FileDescriptor open_if_cached(const std::string& path, int flags) {
  const open_how how{.flags = static_cast<uint64_t>(flags), .mode = 0, .resolve = RESOLVE_CACHED};
  const auto fd = static_cast<int>(syscall(SYS_openat2, AT_FDCWD, path.c_str(), &how, sizeof how));
  const bool is_unsupported = fd < 0 && (errno == ENOSYS || errno == EPERM || errno == EINVAL);
  return FileDescriptor(is_unsupported ? ::open(path.c_str(), flags) : fd);
}

#ifdef RWF_NOWAIT
bool read_if_cached(int fd, uint64_t offset, std::span<uint8_t> into) {
  const iovec all{into.data(), into.size()};
  return preadv2(fd, &all, 1, static_cast<off_t>(offset), RWF_NOWAIT) == static_cast<ssize_t>(into.size());
}
#else  // musl has no preadv2 before 1.2.5
bool read_if_cached(int /*fd*/, uint64_t /*offset*/, std::span<uint8_t> /*into*/) {
  return false;
}
#endif

bool seems_cached(int fd, uint64_t offset, size_t count) {
  uint8_t byte = 0;
  for (size_t at = 0; at < count; at += probe_every_bytes) {
    if (!read_if_cached(fd, offset + at, {&byte, 1})) return false;
  }
  return read_if_cached(fd, offset + count - 1, {&byte, 1});
}

std::optional<Piece> map_piece(const std::shared_ptr<FileDescriptor>& file, uint64_t offset, size_t count,
                               bool populate) {
  const int fd = file->get();
  if (count == 0) return {};
  static const auto page_bytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  const auto lead = static_cast<size_t>(offset % page_bytes);
  const size_t size_bytes = lead + count;
  void* const at = mmap(nullptr, size_bytes, PROT_READ, MAP_SHARED, fd, static_cast<off_t>(offset - lead));
  if (at == MAP_FAILED) return {};
  auto mapping = std::make_shared<Mapping>(file, at, size_bytes);
  if (populate && madvise(at, size_bytes, populate_read) != 0) return {};
  // Behind a file's end the last page is zeros, and those are not the file's.
  struct stat status{};
  if (fstat(fd, &status) != 0 || static_cast<uint64_t>(status.st_size) < offset + count) return {};
  // sendfile would read ahead in a file that is not cached, on the thread that sends.
  return Piece{
      {static_cast<const uint8_t*>(at) + lead, count}, std::move(mapping), populate ? -1 : fd, offset};
}

}  // namespace bellhop
