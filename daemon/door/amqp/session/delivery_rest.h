// DeliveryRest: says when a session's loop should rest before its next read. RabbitMQ writes a stream of
// small deliveries about two at a time, and each write costs a wake-up in bellhop and one in the client.
// After a short rest one read takes many. The loop rests only while that holds up nobody:
//
// 1. Small reads with deliveries have followed each other closely for a while.
// 2. The client has never asked for a small prefetch. With one, the broker would wait for the acks.
// 3. Lately the broker has sent no answer or confirm, the client has sent little, and no other session of the
//    loop has read anything.
//
// One thread (the session's); hot path.
#pragma once

#include <chrono>
#include <cstdint>
#include <utility>

#include "proto/frame.h"
#include "proto/method.h"

namespace bellhop {

class DeliveryRest {
 public:
  // The kernel's timer slack adds up to as much again.
  static constexpr std::chrono::microseconds length{50};

  void on_client_frame(const proto::Frame& frame) {
    constexpr size_t count_at = 8;  // behind the method's number and prefetch-size
    if (frame.type != proto::frame_method || frame.payload.size() < count_at + 2 ||
        load_u32(frame.payload.data()) != proto::method::basic_qos)
      return;
    const uint16_t prefetch = load_u16(frame.payload.data() + count_at);
    if (prefetch != 0 && prefetch < prefetch_min) has_small_prefetch_ = true;
  }
  void on_broker_frame(const proto::Frame& frame) {
    if (frame.type != proto::frame_method) return;
    (proto::method_number(frame.payload) == proto::method::basic_deliver ? saw_delivery_ : saw_answer_) =
        true;
  }

  // After each read of either leg, when its frames are handled. `now_us`: of a monotonic clock.
  bool is_due(bool from_broker, size_t read_bytes, uint64_t now_us) {
    const bool is_alone = std::exchange(last_reader, this) == this;
    const bool is_small = read_bytes < small_read_bytes;
    if (std::exchange(saw_answer_, false) || !is_alone || (!from_broker && !is_small)) disturbed_us_ = now_us;
    if (!std::exchange(saw_delivery_, false)) return false;
    close_reads_ = now_us - std::exchange(delivered_us_, now_us) <= gap_us_max ? close_reads_ + 1 : 0;
    return is_small && !has_small_prefetch_ && close_reads_ >= close_reads_min &&
           now_us - disturbed_us_ >= calm_us;
  }

 private:
  static constexpr uint16_t prefetch_min = 100;
  static constexpr size_t small_read_bytes = 16 * 1024;
  static constexpr uint64_t gap_us_max = 300, close_reads_min = 2, calm_us = 20'000;

  static inline thread_local const DeliveryRest* last_reader = nullptr;  // only compared
  bool has_small_prefetch_ = false;
  bool saw_delivery_ = false, saw_answer_ = false;  // since the last is_due()
  uint64_t delivered_us_ = 0, disturbed_us_ = 0;
  uint64_t close_reads_ = 0;
};

}  // namespace bellhop
