// Reads a driver's object from its first byte and unpacks it, on the store's threads, some milliseconds at a
// time. The payload is never in a file.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "daemon/claims/claim_store.h"
#include "daemon/claims/payload_hash.h"
#include "daemon/claims/payload_unpacker.h"

namespace bellhop {

struct UnpackFailure {
  // A driver's reason names its claim, and the unpacker's does not.
  enum class Source : uint8_t { unpacker, driver };

  FetchFailure::Kind kind;
  std::string reason;
  Source source = Source::unpacker;
};

class ObjectUnpacker : public std::enable_shared_from_this<ObjectUnpacker> {
 public:
  // A compressed or encrypted object, and what opens it.
  struct Source {
    std::shared_ptr<LocalObject> object;
    std::shared_ptr<Executor> strand;  // on the store's threads
    std::shared_ptr<const Transforms> transforms;
    proto::KeyMarks marks;
    std::optional<uint64_t> payload_bytes;
  };
  struct Request {
    std::optional<uint64_t> bytes;    // nothing: all the rest, and the object's end is verified
    std::function<bool(Bytes)> take;  // false: nobody waits any more. Empty bytes tell of progress
    std::function<void(std::optional<UnpackFailure>)> done;
    PayloadHash* stored_hash = nullptr;  // gets the object's bytes, unless those are in memory
    std::span<uint8_t> into;   // if not empty, it is filled with the bytes, and has room for all of them
    bool in_one_turn = false;  // it gives way only while it waits for the store
  };

  explicit ObjectUnpacker(Source source);

  // Before the first run(). See PayloadUnpacker.
  void only_verify() { unpacker_.only_verify(); }
  // On the strand, which also runs the callbacks. One request at a time, and none after a failure.
  void run(const std::shared_ptr<Request>& request);

 private:
  // Both: false if the caller must not go on, because the request has ended or waits for the store.
  bool read_stored(const std::shared_ptr<Request>& request);
  bool feed(Request& request, Result<Piece> piece);

  const Source source_;
  PayloadUnpacker unpacker_;
  uint64_t stored_offset_ = 0;
  Piece stored_;   // that the unpacker reads
  Bytes untaken_;  // of what it gave
};

}  // namespace bellhop
