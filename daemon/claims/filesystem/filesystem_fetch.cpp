#include "daemon/claims/filesystem/filesystem_fetch.h"

#include <fcntl.h>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>

#include "daemon/claims/filesystem/file_identity.h"
#include "daemon/claims/filesystem/filesystem_object.h"
#include "daemon/claims/memory_object.h"
#include "daemon/claims/payload_codec.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/read_fully.h"

namespace bellhop {

namespace {

using Kind = FetchFailure::Kind;
using Clock = std::chrono::steady_clock;

// O_NONBLOCK: opening a fifo must not wait for its writer.
constexpr int open_flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
constexpr size_t piece_bytes = 256 * 1024;
constexpr std::chrono::milliseconds part_max{5};

// The allocator maps a buffer of 1 MiB by itself, and it then begins 16 bytes into a page. On AMD's Zen 3 the
// kernel's copy to that place is four times slower than to any other (base/put_in_steps.h has the cause).
bool is_slow_to_read_into(const Buffer& buffer) {
  return reinterpret_cast<uintptr_t>(buffer.data()) % 4096 == 16;
}

//   start ─► open ─┬─ small: read whole ─────────────────────────────────┬─► done
//                  └─ large: verify a part ─► ... ─► verify a part ─► ───┘
//
// While the cache is warm, a small object starts on `reading_cached`. It moves to `pool` as soon as opening
// or reading it would wait for a disk. Without openat2 it notices that only at the read.
class FilesystemFetch : public std::enable_shared_from_this<FilesystemFetch> {
 public:
  FilesystemFetch(std::shared_ptr<FilesystemCore> core, FetchRequest request)
      : core_(std::move(core)), request_(std::move(request)) {}

  void start() {
    may_wait_ = !is_said_to_be_small() || !core_->is_cache_warm;
    run_on(may_wait_ ? core_->pool : core_->reading_cached, Work::fetch);
  }

 private:
  void run_on(ThreadPool& pool, Work work) {
    pool.run(
        request_.executor.get(), work, [self = shared_from_this()] { self->run(); },
        [this] { return file_ != nullptr || request_.is_wanted(); });  // closing a file may hang
  }

  void move_to_pool() {
    core_->is_cache_warm = false;
    may_wait_ = true;
    run_on(core_->pool, Work::fetch);
  }

  // A pool thread, one at a time.
  void run() {
    std::optional<FetchFailure> failure;
    if (file_ == nullptr) {
      FileDescriptor cached = is_said_to_be_small() ? open_if_cached(path(), open_flags) : FileDescriptor();
      const bool is_name_cached = cached.is_open();
      if (!is_name_cached && !may_wait_) return move_to_pool();
      failure = open(std::move(cached));
      if (!failure && !is_kept()) {
        if (request_.caller_verifies)
          return request_.answer({std::make_shared<FileObject>(core_, std::move(file_), request_.key, before_,
                                                               request_.expected.xxh128.value_or("")),
                                  {}});
        return run_on(core_->verifying, Work::verify);
      }
      if (!failure && is_name_cached && request_.is_wanted()) {
        const bool is_cached = read_cached();
        if (!is_cached && !may_wait_) return move_to_pool();
        // In this order: asking a network filesystem for its type costs a round trip.
        if (may_wait_) core_->is_cache_warm = is_cached && is_local(file_->get());
      }
    }
    if (!failure) failure = verify_part();
    const bool has_more = !failure && offset_ < size_bytes_;
    if (has_more && core_->verifying.go_on(request_.executor.get(), Work::verify,
                                           [self = shared_from_this()] { self->run(); }))
      return;
    // Without a thread for the rest it is done here.
    while (!failure && offset_ < size_bytes_) failure = verify_part();
    FetchResult result;
    result.xxh128 = hash_.hex();
    result.was_cached = !may_wait_;
    if (!failure) failure = verify_end(result.xxh128);
    if (failure) {
      result.failure = std::move(*failure);
    } else if (is_kept()) {
      result.object = std::make_shared<MemoryObject>(std::move(kept_));
    } else {
      result.object =
          std::make_shared<FileObject>(core_, std::move(file_), request_.key, before_, result.xxh128);
    }
    request_.answer(std::move(result));
  }

  // Opens the object O_NOFOLLOW, demands a regular file with one name, of the size that the message says.
  std::optional<FetchFailure> open(FileDescriptor cached) {
    file_ = std::make_shared<FileDescriptor>(
        cached.is_open() ? std::move(cached) : FileDescriptor(::open(path().c_str(), open_flags)));
    if (!file_->is_open()) {
      // Again, in one opening of the directory: only its marker can tell that the object is missing.
      const auto directory = StoreDirectory::open(core_->place);
      if (!directory)
        return FetchFailure{Kind::unavailable,
                            fmt::format("claim {}: {}", request_.shown_key(), directory.error())};
      // The marker comes first, because a directory that is being restored may get both in between.
      const Result<void> marker = directory.value().check_marker(core_->place);
      *file_ = FileDescriptor(openat(directory.value().fd(), request_.key.c_str(), open_flags));
      if (!file_->is_open()) return cannot_open(directory.value(), marker, errno);
    }
    core_->is_there();
    if (fstat(file_->get(), &before_) != 0) return failed(Kind::unavailable, "fstat: " + errno_text(errno));
    if (!S_ISREG(before_.st_mode))
      return failed(Kind::corrupt,
                    std::string("not a regular file") + (S_ISDIR(before_.st_mode) ? " but a directory" : ""));
    // Whoever may link a file into the directory would have any file of this filesystem read out by its other
    // name.
    if (before_.st_nlink > 1)
      return failed(
          Kind::corrupt,
          fmt::format("the object's file has {} names (hard links), an object has one", before_.st_nlink));
    // What is not kept in memory will be read again.
    if (before_.st_size > static_cast<off_t>(in_memory_bytes_max)) {
      if (const int error = identify(file_->get(), before_); error != 0)
        return failed(Kind::unavailable, "fstat: " + errno_text(error));
    }
    size_bytes_ = static_cast<uint64_t>(before_.st_size);
    if (const std::string wrong = size_mismatch(request_.expected, size_bytes_); !wrong.empty())
      return failed(Kind::corrupt, wrong);
    if (is_kept()) kept_ = core_->buffers.take(static_cast<size_t>(size_bytes_));
    return {};
  }

  // Reads a small object as far as that needs no disk. Each piece is hashed while the processor's cache has
  // it.
  bool read_cached() {
    const bool takes_detour = size_bytes_ > piece_bytes && is_slow_to_read_into(*kept_);
    const std::shared_ptr<Buffer> detour = takes_detour ? core_->buffers.take(piece_bytes) : nullptr;
    while (offset_ < size_bytes_) {
      uint8_t* const place = kept_->data() + offset_;
      const std::span<uint8_t> piece(takes_detour ? detour->data() : place, next_piece_bytes());
      if (!read_if_cached(file_->get(), offset_, piece)) return false;
      hash_.update(piece);
      if (takes_detour) std::ranges::copy(piece, place);
      offset_ += piece.size();
    }
    return true;
  }

  // All of it is read even when there is no checksum to compare: a body whose object cannot be read must not
  // be begun.
  std::optional<FetchFailure> verify_part() {
    const auto until = Clock::now() + part_max;
    const std::shared_ptr<Buffer> buffer = is_kept() ? kept_ : core_->buffers.take(piece_bytes);
    while (offset_ < size_bytes_) {
      const auto waiter = request_.wanted.lock();
      if (waiter == nullptr)
        return FetchFailure{Kind::unavailable,
                            fmt::format("claim {}: nobody waits for it any more", request_.shown_key())};
      const size_t count = is_kept() ? static_cast<size_t>(size_bytes_ - offset_) : next_piece_bytes();
      uint8_t* const into = buffer->data() + (is_kept() ? offset_ : 0);
      const auto got = read_fully(file_->get(), offset_, into, count);
      if (!got) return failed(Kind::unavailable, "read: " + got.error());
      if (got.value() != count)
        return failed(Kind::unavailable,
                      fmt::format("the object shrank from {} to {} bytes while it was read", size_bytes_,
                                  offset_ + got.value()));
      hash_.update({into, count});
      offset_ += count;
      waiter->pieces++;
      if (Clock::now() >= until) break;
    }
    return {};
  }

  std::optional<FetchFailure> verify_end(const std::string& xxh128) {
    struct stat after{};
    if (fstat(file_->get(), &after) != 0) return failed(Kind::unavailable, "fstat: " + errno_text(errno));
    if (!is_same_file(before_, after))
      return failed(Kind::unavailable, "somebody wrote to the object while it was read");
    if (const std::string wrong = checksum_mismatch(request_.expected, xxh128); !wrong.empty())
      return failed(Kind::corrupt, wrong);
    return {};
  }

  FetchFailure cannot_open(const StoreDirectory& directory, const Result<void>& marker, int error) const {
    const StorePlace& place = core_->place;
    if (error == ENOENT) {
      if (!marker)
        return {Kind::unavailable, fmt::format("claim {}: {}", request_.shown_key(), marker.error())};
      core_->id.read(directory);
      return {
          Kind::missing,
          fmt::format("claim {}: store '{}' has no such object: removed by retention, or stored elsewhere",
                      request_.shown_key(), place.name)};
    }
    if (error == ELOOP)
      return failed(Kind::corrupt, "not a regular file but a symbolic link, which is not followed");
    // ENXIO: a socket, or a device without a driver.
    if (error == ENXIO) return failed(Kind::corrupt, "not a regular file");
    std::string why = fmt::format("claim {}: store '{}' is unavailable: open: {}", request_.shown_key(),
                                  place.name, errno_text(error));
    struct stat status{};
    if (error == EACCES) {
      if (fstatat(directory.fd(), request_.key.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0) {
        why += fmt::format(": the object belongs to {}; bellhop runs as uid {}", owner_and_mode(status),
                           geteuid());
      } else if (fstat(directory.fd(), &status) == 0) {
        why += fmt::format(": the directory {} belongs to {}; bellhop runs as uid {}", place.path,
                           owner_and_mode(status), geteuid());
      }
    }
    return {Kind::unavailable, std::move(why)};
  }

  FetchFailure failed(Kind kind, const std::string& why) const {
    return {kind, fmt::format("claim {}: store '{}': {}", request_.shown_key(), core_->place.name, why)};
  }

  std::string path() const { return core_->place.path + "/" + request_.key; }
  bool is_said_to_be_small() const {
    return request_.expected.size_bytes && *request_.expected.size_bytes <= in_memory_bytes_max;
  }
  bool is_kept() const { return size_bytes_ <= in_memory_bytes_max; }
  size_t next_piece_bytes() const {
    return static_cast<size_t>(std::min<uint64_t>(piece_bytes, size_bytes_ - offset_));
  }

  const std::shared_ptr<FilesystemCore> core_;
  FetchRequest request_;
  bool may_wait_ = true;  // false on `reading_cached`

  std::shared_ptr<FileDescriptor> file_;
  struct stat before_{};  // before its first byte was read
  uint64_t size_bytes_ = 0, offset_ = 0;
  PayloadHash hash_;
  std::shared_ptr<Buffer> kept_;  // a small payload
};

}  // namespace

void fetch_object(const std::shared_ptr<FilesystemCore>& core, FetchRequest request) {
  std::make_shared<FilesystemFetch>(core, std::move(request))->start();
}

}  // namespace bellhop
