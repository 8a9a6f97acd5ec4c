#include "daemon/http_api/received_payload.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "daemon/claims/claim_store.h"
#include "daemon/log/trouble.h"

namespace bellhop {

ReceivedPayload::ReceivedPayload(BodyScratch& scratch, uint64_t size_bytes, std::function<void()> changed)
    : scratch_(scratch),
      size_bytes_(size_bytes),
      changed_(std::make_shared<std::function<void()>>(std::move(changed))) {}

void ReceivedPayload::adopt(std::shared_ptr<LocalObject> object) {
  object_ = std::move(object);
  object_->never_map();
  if (const Buffer* const whole = object_->in_memory()) take_piece(Piece{*whole, object_});
}

void ReceivedPayload::add(Bytes bytes) {
  if (kept_ == nullptr && size_bytes_ > piece_bytes) {
    kept_ = std::make_unique<KeptBody>(scratch_, piece_bytes);
    kept_->when_changed(*changed_);
  }
  if (kept_ != nullptr && kept_->problem().empty()) {
    kept_->add(bytes);
  } else {
    if (added_bytes_ == read_bytes_) rest_.clear();
    put(rest_, bytes);
  }
  added_bytes_ += bytes.size();
}

bool ReceivedPayload::is_full() const {
  if (kept_ == nullptr || added_bytes_ == size_bytes_) return false;
  return kept_->is_full() || (rest_.size() >= piece_bytes && added_bytes_ != read_bytes_);
}

ssize_t ReceivedPayload::read(char* out, size_t bytes_max) {
  const Bytes bytes = next_bytes();
  if (has_failed_) return -1;
  const size_t count = std::min(bytes_max, bytes.size());
  if (count != 0) std::memcpy(out, bytes.data(), count);
  read_bytes_ += count;
  return static_cast<ssize_t>(count);
}

Bytes ReceivedPayload::next_bytes() {
  if (object_ != nullptr) return next_of_object();
  if (kept_ != nullptr && read_bytes_ < kept_->size_bytes()) {
    has_failed_ = !kept_->is_readable();
    return has_failed_ ? Bytes() : kept_->from(read_bytes_);
  }
  return Bytes(rest_).last(static_cast<size_t>(added_bytes_ - read_bytes_));
}

Bytes ReceivedPayload::next_of_object() {
  if (read_bytes_ == piece_end_ && !is_reading_ && !has_failed_ && !is_read()) {
    const auto count = static_cast<size_t>(std::min<uint64_t>(piece_bytes, size_bytes_ - read_bytes_));
    piece_ = {};
    if (auto cached = object_->read_cached(read_bytes_, count)) {
      take_piece(std::move(*cached));
    } else {
      is_reading_ = true;
      object_->read(read_bytes_, count, scratch_.loop,
                    [this, weak = std::weak_ptr(changed_), object = object_](Result<Piece> piece) {
                      const auto changed = weak.lock();
                      if (changed == nullptr) return;
                      is_reading_ = false;
                      take_piece(std::move(piece));
                      (*changed)();
                    });
    }
  }
  return piece_.bytes.last(static_cast<size_t>(piece_end_ - read_bytes_));
}

void ReceivedPayload::take_piece(Result<Piece> piece) {
  if (!piece) {
    has_failed_ = true;
    tell_trouble("payload broke off", "", "a payload broke off while it was handed over",
                 {{"reason", piece.error()}}, spdlog::level::err);
    return;
  }
  piece_ = std::move(piece.value());
  piece_end_ += piece_.bytes.size();
}

}  // namespace bellhop
