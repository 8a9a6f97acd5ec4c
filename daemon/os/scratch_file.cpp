#include "daemon/os/scratch_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <stdlib.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <mutex>

#include "daemon/os/errno_text.h"
#include "daemon/os/read_fully.h"

namespace bellhop {

namespace {

struct ScratchFailure {
  std::mutex mutex;
  std::string text;
  std::chrono::steady_clock::time_point at;
};
ScratchFailure last_scratch_failure;

Error note_scratch_failure(const std::string& text) {
  const std::lock_guard lock(last_scratch_failure.mutex);
  last_scratch_failure.text = text;
  last_scratch_failure.at = std::chrono::steady_clock::now();
  return Error{text};
}

FileDescriptor open_in(const std::string& path) {
  FileDescriptor file(open(path.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (file.is_open()) return file;
  // Filesystems without O_TMPFILE.
  if (errno != EOPNOTSUPP && errno != EISDIR && errno != EINVAL && errno != ENOSYS) return file;
  std::string name = path + "/bellhop-XXXXXX";
  FileDescriptor named(mkostemp(name.data(), O_CLOEXEC));
  if (named.is_open()) unlink(name.c_str());
  return named;
}

}  // namespace

std::string scratch_folder() {
  const char* const chosen = getenv("TMPDIR");
  return chosen == nullptr || *chosen == '\0' ? "/tmp" : chosen;
}

std::string recent_scratch_failure(uint64_t within_ms) {
  const std::lock_guard lock(last_scratch_failure.mutex);
  const auto age = std::chrono::steady_clock::now() - last_scratch_failure.at;
  return age < std::chrono::milliseconds(within_ms) ? last_scratch_failure.text : "";
}

Result<FileDescriptor> open_scratch_descriptor() {
  const std::string path = scratch_folder();
  FileDescriptor file = open_in(path);
  if (!file.is_open())
    return Error{fmt::format("cannot create a scratch file in {} (TMPDIR): {}", path, errno_text(errno))};
  return file;
}

Result<std::unique_ptr<ScratchFile>> ScratchFile::create(std::shared_ptr<Quota> quota,
                                                         uint64_t size_bytes_max) {
  QuotaShare share(*quota, size_bytes_max);
  if (!share)
    return Error{fmt::format("the scratch files have {} of {} bytes; there is no room for {} more",
                             quota->used_bytes(), quota->bytes_max(), size_bytes_max)};
  auto file = open_scratch_descriptor();
  if (!file) return note_scratch_failure(file.error());
  return std::unique_ptr<ScratchFile>(
      new ScratchFile(std::move(quota), std::move(share), std::move(file.value())));
}

Result<void> ScratchFile::write(uint64_t offset, Bytes bytes) {
  while (!bytes.empty()) {
    const ssize_t put = pwrite(file_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (put < 0 && errno == EINTR) continue;
    if (put < 0)
      return note_scratch_failure(
          fmt::format("cannot write to a scratch file in {}: {}", scratch_folder(), errno_text(errno)));
    offset += static_cast<uint64_t>(put);
    bytes = bytes.subspan(static_cast<size_t>(put));
  }
  return {};
}

Result<size_t> ScratchFile::read(uint64_t offset, uint8_t* into, size_t count) const {
  auto got = read_fully(file_.get(), offset, into, count);
  if (!got) return Error{"cannot read a scratch file: " + got.error()};
  return got;
}

void ScratchFile::drop(uint64_t offset, uint64_t bytes) {
  (void)fallocate(file_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset),
                  static_cast<off_t>(bytes));
}

}  // namespace bellhop
