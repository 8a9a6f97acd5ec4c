#include "daemon/amqp10/collector.h"

#include <algorithm>
#include <utility>

namespace bellhop::amqp10 {

namespace {

constexpr size_t chunk_bytes = 120 * 1024;  // below the size for which malloc maps fresh pages
constexpr size_t piece_bytes = 1024 * 1024, scarce_piece_bytes = 64 * 1024;

}  // namespace

Arrival arrival_of(const Composite& transfer) {
  return {transfer.u32(Transfer::delivery_id), transfer.u32(Transfer::message_format),
          transfer.flag(Transfer::settled)};
}

Collected::Collected(Collector& collector, Arrival first) : arrival(first), collector_(collector) {
  collector_.size_++;
}

Collected::~Collected() {
  collector_.size_--;
  if (collector_.growing_ == file_.get()) collector_.growing_ = nullptr;
}

// Only a file that is at rest has told of all its failures.
bool Collected::may_add(bool is_last) const {
  return file_ == nullptr || !(is_last ? file_->is_busy() : file_->is_busy() && file_->is_full());
}

// Takes off `payload` what there is memory for.
void Collected::keep_in_memory(Bytes& payload) {
  while (!payload.empty()) {
    if (chunks_.empty() || chunks_.back().bytes.size() == chunk_bytes) {
      Chunk chunk{{}, {collector_.memory_, chunk_bytes}, {collector_.shared_.collected, chunk_bytes}};
      if (!chunk.of_leg || !chunk.of_process) return;
      chunks_.push_back(std::move(chunk));
      chunks_.back().bytes.reserve(chunk_bytes);
    }
    Buffer& bytes = chunks_.back().bytes;
    const Bytes part = payload.first(std::min(payload.size(), chunk_bytes - bytes.size()));
    put(bytes, part);
    payload = payload.subspan(part.size());
  }
}

void Collected::add(Bytes payload, bool is_last) {
  size_bytes_ += payload.size();
  for (Bytes rest = payload; !rest.empty();) splitter.take_body(rest);
  if (file_ == nullptr) keep_in_memory(payload);
  KeptBody*& growing = collector_.growing_;
  if (is_last) {
    if (growing == file_.get()) growing = nullptr;
    return put(tail_, payload);
  }
  if (payload.empty()) return;
  if (file_ == nullptr) {
    Shared& shared = collector_.shared_;
    const bool is_scarce = !QuotaShare(shared.collected, 2 * piece_bytes);
    file_ = std::make_unique<KeptBody>(shared.scratch, is_scarce ? scarce_piece_bytes : piece_bytes,
                                       collector_.executor_);
  }
  if (growing != nullptr && growing != file_.get()) growing->set_aside();
  growing = file_.get();
  file_->add(payload);
}

Bytes Collected::read() {
  if (std::exchange(is_front_read_, false)) chunks_.pop_front();
  Bytes bytes;
  if (!chunks_.empty()) {
    bytes = chunks_.front().bytes;
    is_front_read_ = true;
  } else if (file_ != nullptr && file_read_bytes_ < file_->size_bytes()) {
    if (file_->problem().empty()) bytes = file_->from(file_read_bytes_);
    file_read_bytes_ += bytes.size();
  } else if (!is_read()) {
    bytes = tail_;
  }
  read_bytes_ += bytes.size();
  return bytes;
}

}  // namespace bellhop::amqp10
