#include "daemon/claims/unpacked_object.h"

#include <algorithm>

namespace bellhop {

void UnpackedObject::read(uint64_t offset, size_t count, std::shared_ptr<Executor> executor,
                          std::function<void(Result<Piece>)> done) {
  if (unpacker_ == nullptr || offset < offset_) {
    unpacker_ = std::make_shared<ObjectUnpacker>(source_);
    offset_ = 0;
  }
  const uint64_t skipped_bytes = offset - std::exchange(offset_, offset + count);
  const std::weak_ptr<int> alive = alive_;
  const auto piece = std::make_shared<Buffer>();
  piece->reserve(count);
  const auto request = std::make_shared<ObjectUnpacker::Request>();
  // The last piece waits for the object's last piece, which comes only if nobody wrote to the object.
  if (offset_ != size_bytes()) request->bytes = skipped_bytes + count;
  request->take = [alive, piece, skip_bytes = skipped_bytes](Bytes bytes) mutable {
    const auto skipped = static_cast<size_t>(std::min<uint64_t>(skip_bytes, bytes.size()));
    skip_bytes -= skipped;
    put(*piece, bytes.subspan(skipped));
    return !alive.expired();
  };
  request->done = [this, alive, piece, executor = std::move(executor),
                   done = std::move(done)](std::optional<UnpackFailure> failure) mutable {
    executor->post([this, alive, piece, failure = std::move(failure), done = std::move(done)] {
      if (alive.expired()) return;
      if (!failure) return done(Piece{*piece, piece});
      unpacker_.reset();
      const bool is_from_driver = failure->source == UnpackFailure::Source::driver;
      done(
          Error{is_from_driver ? failure->reason : subject_ + ": after it was verified, " + failure->reason});
    });
  };
  source_.strand->post([unpacker = unpacker_, request] { unpacker->run(request); });
}

}  // namespace bellhop
