// A LocalObject whose bytes are in memory.
#pragma once

#include <algorithm>
#include <memory>
#include <utility>

#include "daemon/claims/rereadable_object.h"

namespace bellhop {

class MemoryObject : public RereadableObject {
 public:
  explicit MemoryObject(std::shared_ptr<const Buffer> bytes)
      : whole_(bytes.get()), piece_{*bytes, std::move(bytes)} {}
  // A large one, which is handed over piece by piece.
  explicit MemoryObject(Piece piece) : piece_(std::move(piece)) {}

  uint64_t size_bytes() const override { return piece_.bytes.size(); }
  const Buffer* in_memory() const override { return whole_; }
  void read(uint64_t offset, size_t count, std::shared_ptr<Executor> executor,
            std::function<void(Result<Piece>)> done) override {
    // The task does not keep the object alive: who dropped it wants no answer.
    executor->post(
        [alive = std::weak_ptr<int>(alive_), piece = piece_, offset, count, done = std::move(done)] {
          if (alive.expired()) return;
          if (offset > piece.bytes.size() || count > piece.bytes.size() - offset)
            return done(Error{"a read past the object's end"});
          done(Piece{piece.bytes.subspan(offset, count), piece.owner});
        });
  }
  Reread rereader() const override {
    return [piece = piece_](uint64_t offset, uint8_t* into, size_t count) -> Result<size_t> {
      const Bytes rest = piece.bytes.subspan(std::min<uint64_t>(offset, piece.bytes.size()));
      count = std::min(count, rest.size());
      std::copy_n(rest.begin(), count, into);
      return count;
    };
  }

 private:
  const Buffer* const whole_ = nullptr;
  const Piece piece_;
  const std::shared_ptr<int> alive_ = std::make_shared<int>(0);
};

}  // namespace bellhop
