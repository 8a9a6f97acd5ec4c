// TransferSlots: how many uploads and fetches of one session are under way (limits.transfers_per_session).
// Small payloads have a higher limit (limits.small_transfers_per_session): they take little memory and no
// scratch space, and their rate is the number under way divided by the store's round trip. Both kinds draw on
// one capacity, so 8 of 16 large ones leave room for 32 of 64 small ones.
//
// One thread (the session's).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace bellhop {

inline constexpr uint64_t small_transfer_bytes_max = uint64_t{256} << 10;

class TransferSlots {
 public:
  // A transfer's place, from its beginning to its end.
  class Slot {
   public:
    Slot() = default;
    ~Slot() { end(); }
    Slot(Slot&& other) noexcept { swap(other); }
    Slot& operator=(Slot&& other) noexcept {
      Slot(std::move(other)).swap(*this);
      return *this;
    }
    // An upload whose last piece came: only its store is awaited, so its place comes back by itself.
    // Precondition: it is active.
    void finish() {
      if (!std::exchange(is_finishing_, true)) slots_->finishing_++;
    }
    void end() {
      if (slots_ == nullptr) return;
      slots_->taken_ -= weight_;
      slots_->read_ahead_bytes_ -= std::exchange(read_ahead_bytes_, 0);
      if (std::exchange(is_finishing_, false)) slots_->finishing_--;
      slots_ = nullptr;
    }
    bool is_active() const { return slots_ != nullptr; }

   private:
    friend class TransferSlots;
    Slot(TransferSlots& slots, uint32_t weight) : slots_(&slots), weight_(weight) {
      slots_->taken_ += weight_;
    }
    void swap(Slot& other) noexcept {
      std::swap(slots_, other.slots_);
      std::swap(weight_, other.weight_);
      std::swap(read_ahead_bytes_, other.read_ahead_bytes_);
      std::swap(is_finishing_, other.is_finishing_);
    }
    TransferSlots* slots_ = nullptr;
    uint32_t weight_ = 0, read_ahead_bytes_ = 0;
    bool is_finishing_ = false;
  };

  TransferSlots(uint32_t large_max, uint32_t small_max) : large_max_(large_max), small_max_(small_max) {}
  TransferSlots(const TransferSlots&) = delete;
  TransferSlots& operator=(const TransferSlots&) = delete;

  bool is_full() const { return taken_ >= uint64_t{large_max_} * small_max_; }
  // Uploads whose last piece came.
  size_t finishing() const { return finishing_; }
  // Also when it is full: what others wait for may not wait for them. A payload of unknown size is large.
  Slot take(std::optional<uint64_t> payload_bytes = {}) {
    const bool is_small = payload_bytes && *payload_bytes <= small_transfer_bytes_max;
    return {*this, is_small ? large_max_ : small_max_};
  }
  Slot take_for_fetch(std::optional<uint64_t> payload_bytes) {
    Slot slot = take(payload_bytes);
    if (payload_bytes && *payload_bytes <= read_ahead_payload_bytes_max) {
      slot.read_ahead_bytes_ = static_cast<uint32_t>(*payload_bytes);
      read_ahead_bytes_ += *payload_bytes;
    }
    return slot;
  }
  // Of the fetches whose payloads wait in memory for the client.
  uint64_t read_ahead_bytes() const { return read_ahead_bytes_; }

 private:
  static constexpr uint64_t read_ahead_payload_bytes_max = uint64_t{1} << 20;

  const uint32_t large_max_, small_max_;
  uint64_t taken_ = 0;  // of their product: a transfer weighs as much as the other kind's limit
  uint64_t read_ahead_bytes_ = 0;
  size_t finishing_ = 0;
};

using TransferSlot = TransferSlots::Slot;

}  // namespace bellhop
