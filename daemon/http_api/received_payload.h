// ReceivedPayload: the payload of a received message, on its way to the HTTP client. It takes the payload
// whole, whatever the client's pace, because the queue's other leases share the connection that it comes on.
//
//   a restored payload  ─► adopt() ─► it stays the store's file ──┐
//   a small inline body ─► add()   ─► memory ─────────────────────┼─► read(), once
//   a large inline body ─► add()   ─► a scratch file ─────────────┘
//
// If the scratch disk refuses, the rest of the body passes through memory, and the connection has to follow
// the client's pace until that body has ended. One thread: the door's.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>

#include "daemon/base/piece.h"
#include "daemon/proxy/context/kept_body.h"
#include "proto/result.h"

namespace bellhop {

class LocalObject;

class ReceivedPayload {
 public:
  // A larger body does not stay in memory.
  static constexpr size_t piece_bytes = size_t{512} * 1024;

  // `changed` is called when a file has been written or read. It may destroy this.
  ReceivedPayload(BodyScratch& scratch, uint64_t size_bytes, std::function<void()> changed);
  ReceivedPayload(const ReceivedPayload&) = delete;
  ReceivedPayload& operator=(const ReceivedPayload&) = delete;

  // In place of add().
  void adopt(std::shared_ptr<LocalObject> object);
  void add(Bytes bytes);
  // Add no more until the next change or read().
  bool is_full() const;
  bool is_in_memory() const { return object_ == nullptr && kept_ == nullptr; }
  // Why the body cannot be taken whole. Empty: it can.
  std::string scratch_problem() const { return kept_ != nullptr ? kept_->problem() : ""; }

  // As BodySource::read(). Precondition: it is whole, or has a scratch_problem().
  ssize_t read(char* out, size_t bytes_max);
  bool is_read() const { return read_bytes_ == size_bytes_; }

 private:
  Bytes next_bytes();
  Bytes next_of_object();
  void take_piece(Result<Piece> piece);

  BodyScratch& scratch_;
  const uint64_t size_bytes_;
  const std::shared_ptr<std::function<void()>> changed_;  // a read that is under way has a weak reference
  uint64_t added_bytes_ = 0, read_bytes_ = 0;
  bool has_failed_ = false;

  std::shared_ptr<LocalObject> object_;
  Piece piece_;  // of the object
  uint64_t piece_end_ = 0;
  bool is_reading_ = false;

  std::unique_ptr<KeptBody> kept_;
  Buffer rest_;  // the latest bytes that `kept_` does not have
};

}  // namespace bellhop
