#include "daemon/claims/filesystem/filesystem_object.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>

#include "daemon/claims/filesystem/file_identity.h"
#include "daemon/claims/payload_hash.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/read_fully.h"

namespace bellhop {

namespace {

constexpr size_t pieces_mapped = 4;  // at a time

Result<Piece> copy_piece(int fd, uint64_t offset, size_t count) {
  Buffer into(count);
  const auto got = read_fully(fd, offset, into.data(), count);
  if (!got) return Error{"read: " + got.error()};
  if (got.value() != count)
    return Error{fmt::format("the object ended at {} bytes while it was read", offset + got.value())};
  return piece_of(std::move(into));
}

bool is_untouched(int fd, const struct stat& verified) {
  struct stat now{};
  return fstat(fd, &now) == 0 && is_same_file(verified, now);
}

// A new group or mode, which a kubelet gives all files of a volume, looks like a write that was hidden. Only
// the bytes can tell them apart.
Result<void> verify_again(int fd, const struct stat& verified, const std::string& xxh128) {
  constexpr uint64_t step_bytes = uint64_t{256} << 10;
  const Error written{"somebody wrote to the object after it was verified"};
  struct stat now{};
  if (fstat(fd, &now) != 0) return Error{"fstat: " + errno_text(errno)};
  if (xxh128.empty() || !seems_same_file(verified, now)) return written;
  PayloadHash hash;
  const auto size_bytes = static_cast<uint64_t>(verified.st_size);
  for (uint64_t offset = 0; offset < size_bytes; offset += step_bytes) {
    const auto piece = copy_piece(fd, offset, std::min(step_bytes, size_bytes - offset));
    if (!piece) return Error{piece.error()};
    hash.update(piece.value().bytes);
    MountWatch::note_progress();
  }
  return hash.hex() == xxh128 ? Result<void>() : written;
}

}  // namespace

// Even a close may wait, on a network filesystem.
FileObject::~FileObject() {
  ahead_ = {};  // a mapping keeps the file open too
  core_->pool.run(nullptr, Work::upkeep, [file = std::move(file_)]() mutable { file.reset(); });
}

Piece FileObject::take_ahead(size_t count) {
  Piece piece = ahead_.take(count);
  ahead_offset_ += count;
  if (ahead_.bytes.empty()) ahead_ = {};
  return piece;
}

Error FileObject::failed(const std::string& why) const {
  return {fmt::format("claim {}: store '{}': {}", key_, core_->place.name, why)};
}

std::optional<Result<Piece>> FileObject::read_cached(uint64_t offset, size_t count) {
  const int fd = file_->get();
  if (!is_local_ || count == 0) return {};
  const auto into = core_->buffers.take(count);
  if (!read_if_cached(fd, offset, *into)) return {};
  if (offset + count == size_bytes() && !is_untouched(fd, verified_)) return {};
  return Result<Piece>(Piece{*into, into});
}

Reread FileObject::rereader() const {
  return [file = file_](uint64_t offset, uint8_t* into, size_t count) {
    return read_fully(file->get(), offset, into, count);
  };
}

void FileObject::read(uint64_t offset, size_t count, std::shared_ptr<Executor> executor,
                      std::function<void(Result<Piece>)> done) {
  const bool is_last = offset + count == size_bytes();
  if (!is_last && offset == ahead_offset_ && count <= ahead_.bytes.size()) {
    executor->post([alive = std::weak_ptr<int>(alive_), piece = take_ahead(count), done = std::move(done)] {
      if (!alive.expired()) done(piece);
    });
    return;
  }
  auto answer = [this, alive = std::weak_ptr<int>(alive_), offset, count,
                 done = std::move(done)](Result<Piece> result) {
    if (alive.expired()) return;
    if (!result) return done(failed(result.error()));
    ahead_ = std::move(result.value());
    ahead_offset_ = offset;
    done(take_ahead(count));
  };
  const auto mapped_bytes =
      static_cast<size_t>(std::min<uint64_t>(pieces_mapped * count, size_bytes() - offset));
  is_cached_ =
      is_cached_ && may_map_ && mapped_bytes != 0 && seems_cached(file_->get(), offset, mapped_bytes);
  // Nothing: the whole object must be read again, and this thread may not wait for that.
  auto read_piece = [offset, count, mapped_bytes, is_last, may_map = may_map_, is_cached = is_cached_,
                     file = file_, verified = verified_,
                     xxh128 = is_last ? xxh128_ : ""](bool may_wait) -> std::optional<Result<Piece>> {
    // The last piece is never mapped: a mapping would show what is written after the look at the file.
    if (may_map && !is_last) {
      if (auto mapped = map_piece(file, offset, mapped_bytes, !is_cached))
        return Result<Piece>(std::move(*mapped));
    }
    Result<Piece> piece = copy_piece(file->get(), offset, count);
    if (!piece || !is_last || is_untouched(file->get(), verified)) return piece;
    if (!may_wait) return {};
    const Result<void> again = verify_again(file->get(), verified, xxh128);
    return again ? std::move(piece) : Error{again.error()};
  };
  const void* const owner = executor.get();
  auto job = [read_piece, executor = std::move(executor), answer = std::move(answer)](bool may_wait) mutable {
    auto result = read_piece(may_wait);
    if (!result) return false;
    executor->post(
        [result = std::move(*result), answer = std::move(answer)]() mutable { answer(std::move(result)); });
    return true;
  };
  // The client empties its socket faster than another thread wakes up and answers.
  if (is_cached_ && job(false)) return;
  core_->pool.run(owner, Work::read, [job = std::move(job)]() mutable { job(true); });
}

}  // namespace bellhop
