#include "daemon/amqp10/collector.h"

#include <algorithm>
#include <utility>

namespace bellhop::amqp10 {

namespace {

constexpr size_t chunk_bytes = 120 * 1024;  // below the size for which malloc maps fresh pages
constexpr size_t piece_bytes = 1024 * 1024, scarce_piece_bytes = 64 * 1024;
constexpr size_t uncharged_bytes_max = 2048;  // of a splitter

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
  if (collector_.set_aside_ == file_.get()) collector_.set_aside_ = nullptr;
}

bool Collector::may_add(Collected* message, bool is_last) const {
  if (!is_last && set_aside_ != nullptr && set_aside_ != growing_ && set_aside_->is_busy()) return false;
  if (message == nullptr) return true;
  // Only a file that is at rest has told of all its failures.
  const KeptBody* const file = message->file_.get();
  if (file != nullptr && file->is_busy() && (is_last || file->is_full())) return false;
  return !is_last || message->catch_up();
}

void Collected::split(Bytes bytes) {
  split_bytes_ += bytes.size();
  while (!bytes.empty()) splitter.take_body(bytes);
}

// The splitter copies the sections around the body. Without memory for that, it begins again at the end.
void Collected::charge_splitter() {
  const v1::Sections& sections = splitter.sections();
  const size_t bytes = sections.bytes.capacity() + sections.gaps.capacity() * sizeof(v1::Sections::Gap);
  if (bytes <= uncharged_bytes_max) return;
  of_splitter_ = {};
  of_splitter_ = {collector_.shared_.collected, bytes};
  if (of_splitter_) return;
  splitter = {};
  split_bytes_ = 0;
}

// Shows the splitter what it has not seen. False: it waits for the disk.
bool Collected::catch_up() {
  if (split_bytes_ == 0) {
    for (const Chunk& chunk : chunks_) split(chunk.bytes);
  }
  while (split_bytes_ < size_bytes_ && file_->problem().empty()) {
    const Bytes bytes = file_->from(file_->size_bytes() - (size_bytes_ - split_bytes_));
    if (bytes.empty()) return false;
    split(bytes);
  }
  return true;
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
  if (split_bytes_ == size_bytes_) split(payload);
  size_bytes_ += payload.size();
  if (!is_last) charge_splitter();
  if (file_ == nullptr) keep_in_memory(payload);
  KeptBody*& growing = collector_.growing_;
  if (is_last) {
    if (growing == file_.get()) growing = nullptr;
    return put(tail_, payload);
  }
  if (payload.empty()) return;
  if (file_ == nullptr) {
    Shared& shared = collector_.shared_;
    of_file_ = {shared.collected, 2 * piece_bytes};
    file_ = std::make_unique<KeptBody>(shared.scratch, of_file_ ? piece_bytes : scarce_piece_bytes,
                                       collector_.executor_);
  }
  if (growing != nullptr && growing != file_.get()) {
    growing->set_aside();
    collector_.set_aside_ = growing;
  }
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
