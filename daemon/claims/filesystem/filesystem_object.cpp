#include "daemon/claims/filesystem/filesystem_object.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>

#include "daemon/claims/filesystem/file_identity.h"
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

Result<void> check_unchanged(int fd, const struct stat& verified) {
  struct stat now {};
  if (fstat(fd, &now) != 0) return Error{"fstat: " + errno_text(errno)};
  if (!is_same_file(verified, now)) return Error{"somebody wrote to the object after it was verified"};
  return {};
}

// A mapping would show what is written after the look at the file.
Result<Piece> read_last_piece(int fd, uint64_t offset, size_t count, const struct stat& verified) {
  auto piece = copy_piece(fd, offset, count);
  if (!piece) return piece;
  if (const auto unchanged = check_unchanged(fd, verified); !unchanged) return Error{unchanged.error()};
  return piece;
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
  if (offset + count == size_bytes()) {
    if (const auto unchanged = check_unchanged(fd, verified_); !unchanged)
      return Result<Piece>(failed(unchanged.error()));
  }
  return Result<Piece>(Piece{*into, into});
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
  auto read_piece = [offset, count, mapped_bytes, is_last, may_map = may_map_, is_cached = is_cached_,
                     file = file_, verified = verified_]() -> Result<Piece> {
    if (is_last) return read_last_piece(file->get(), offset, count, verified);
    if (may_map) {
      if (auto mapped = map_piece(file, offset, mapped_bytes, !is_cached)) return std::move(*mapped);
    }
    return copy_piece(file->get(), offset, count);
  };
  const void* const owner = executor.get();
  auto job = [read_piece, executor = std::move(executor), answer = std::move(answer)]() mutable {
    executor->post(
        [result = read_piece(), answer = std::move(answer)]() mutable { answer(std::move(result)); });
  };
  // The client empties its socket faster than another thread wakes up and answers.
  if (is_cached_) return job();
  core_->pool.run(owner, Work::read, std::move(job));
}

}  // namespace bellhop
