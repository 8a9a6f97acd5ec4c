#include "daemon/claims/filesystem/filesystem_object.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>

#include "daemon/claims/filesystem/file_identity.h"
#include "daemon/claims/filesystem/mapped_piece.h"
#include "daemon/ops/errno_text.h"
#include "daemon/ops/read_fully.h"

namespace bellhop {

namespace {

constexpr size_t pieces_mapped = 4;  // at a time

Result<Piece> copy_piece(int fd, uint64_t offset, size_t count) {
  Buffer bytes(count);
  const auto got = read_fully(fd, offset, bytes.data(), count);
  if (!got) return Error{"read: " + got.error()};
  if (got.value() != count)
    return Error{fmt::format("the object ended at {} bytes while it was read", offset + got.value())};
  return piece_of(std::move(bytes));
}

// May give more than `count` bytes.
Result<Piece> read_piece(int fd, uint64_t offset, size_t count, uint64_t size_bytes) {
  const auto wanted = static_cast<size_t>(std::min<uint64_t>(pieces_mapped * count, size_bytes - offset));
  if (auto mapped = map_piece(fd, offset, wanted)) return std::move(*mapped);
  return copy_piece(fd, offset, count);
}

// A mapping would show what is written after the look at the file.
Result<Piece> read_last_piece(int fd, uint64_t offset, size_t count, const struct stat& verified) {
  auto piece = copy_piece(fd, offset, count);
  struct stat now {};
  if (!piece) return piece;
  if (fstat(fd, &now) != 0) return Error{"fstat: " + errno_text(errno)};
  if (!is_same_file(verified, now)) return Error{"somebody wrote to the object after it was verified"};
  return piece;
}

}  // namespace

// Even a close may wait, on a network filesystem.
FileObject::~FileObject() {
  ahead_ = {};  // a mapping keeps the file open too
  core_->pool.run(nullptr, Work::upkeep, [file = std::move(file_)]() mutable { file.reset(); });
}

Piece FileObject::take_ahead(size_t count) {
  Piece piece{ahead_.bytes.first(count), ahead_.owner};
  ahead_.bytes = ahead_.bytes.subspan(count);
  ahead_offset_ += count;
  if (ahead_.bytes.empty()) ahead_ = {};
  return piece;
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
    if (!result)
      return done(Error{fmt::format("claim {}: store '{}': {}", key_, core_->place.name, result.error())});
    ahead_ = std::move(result.value());
    ahead_offset_ = offset;
    done(take_ahead(count));
  };
  const void* const owner = executor.get();
  core_->pool.run(owner, Work::read,
                  [file = file_, verified = verified_, size = size_bytes(), offset, count, is_last,
                   executor = std::move(executor), answer = std::move(answer)]() mutable {
                    Result<Piece> result = is_last ? read_last_piece(file->get(), offset, count, verified)
                                                   : read_piece(file->get(), offset, count, size);
                    executor->post([result = std::move(result), answer = std::move(answer)]() mutable {
                      answer(std::move(result));
                    });
                  });
}

}  // namespace bellhop
