#include "daemon/claims/object_unpacker.h"

#include <algorithm>
#include <utility>

#include "daemon/log/assert.h"

namespace bellhop {

namespace {

constexpr size_t stored_piece_bytes = 8 * (age_chunk_bytes + age_tag_bytes);
constexpr size_t bytes_a_turn = 4 * 1024 * 1024;  // read and unpacked

UnpackFailure unwanted() {
  return {FetchFailure::Kind::unavailable, "nobody waits for it any more"};
}

// Moves `rest` past the bytes, which may be there already.
void fill(std::span<uint8_t>& rest, Bytes bytes) {
  BELLHOP_ASSERT(bytes.size() <= rest.size(), "no more is unpacked than the message announces");
  if (bytes.data() != rest.data()) std::ranges::copy(bytes, rest.begin());
  rest = rest.subspan(bytes.size());
}

}  // namespace

ObjectUnpacker::ObjectUnpacker(Source source)
    : source_(std::move(source)), unpacker_(source_.transforms, source_.marks, source_.payload_bytes) {
  if (const Buffer* const whole = source_.object->in_memory())
    unpacker_.feed(*whole, true);
  else if (source_.object->size_bytes() == 0)
    unpacker_.feed({}, true);
}

void ObjectUnpacker::run(const std::shared_ptr<Request>& request) {
  for (size_t turn_bytes = 0; turn_bytes < bytes_a_turn || request->in_one_turn;) {
    if (request->bytes == uint64_t{0}) return request->done(std::nullopt);
    if (untaken_.empty()) {
      const auto next = unpacker_.next(request->into);
      if (!next) return request->done(UnpackFailure{unpacker_.failure_kind(), next.error()});
      if (unpacker_.is_done()) return request->done(std::nullopt);
      untaken_ = next.value();
      if (untaken_.empty()) {
        if (!read_stored(request)) return;
        turn_bytes += stored_.bytes.size();
        continue;
      }
    }
    const auto count =
        static_cast<size_t>(std::min<uint64_t>(untaken_.size(), request->bytes.value_or(UINT64_MAX)));
    if (!request->take(untaken_.first(count))) return request->done(unwanted());
    if (!request->into.empty()) fill(request->into, untaken_.first(count));
    untaken_ = untaken_.subspan(count);
    if (request->bytes) *request->bytes -= count;
    turn_bytes += count;
  }
  source_.strand->post([self = shared_from_this(), request] { self->run(request); });
}

bool ObjectUnpacker::read_stored(const std::shared_ptr<Request>& request) {
  if (!request->take({})) {
    request->done(unwanted());
    return false;
  }
  stored_ = {};
  const auto count = static_cast<size_t>(std::min<uint64_t>(unpacker_.input_bytes_near(stored_piece_bytes),
                                                            source_.object->size_bytes() - stored_offset_));
  if (auto cached = source_.object->read_cached(stored_offset_, count))
    return feed(*request, std::move(*cached));
  source_.object->read(stored_offset_, count, source_.strand,
                       [self = shared_from_this(), request](Result<Piece> piece) {
                         if (self->feed(*request, std::move(piece))) self->run(request);
                       });
  return false;
}

bool ObjectUnpacker::feed(Request& request, Result<Piece> piece) {
  if (!piece) {
    request.done(
        UnpackFailure{FetchFailure::Kind::unavailable, piece.error(), UnpackFailure::Source::driver});
    return false;
  }
  stored_ = std::move(piece.value());
  stored_offset_ += stored_.bytes.size();
  if (request.stored_hash != nullptr) request.stored_hash->update(stored_.bytes);
  unpacker_.feed(stored_.bytes, stored_offset_ == source_.object->size_bytes());
  return true;
}

}  // namespace bellhop
