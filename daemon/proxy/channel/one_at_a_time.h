// OneAtATime: the deliveries of a channel that its worker gets alone, because one of them has ended a worker
// before (settle/lost_workers.h). Later deliveries wait until such a one is answered. A worker that is slow,
// or acknowledges in batches, is held up once and then gets everything. One thread (the session's).
#pragma once

#include <cstdint>
#include <list>

#include "daemon/proxy/channel/inputs.h"

namespace bellhop {

class OneAtATime {
 public:
  static constexpr uint32_t wait_ms_max = 2000;

  bool empty() const { return tags_.empty(); }
  // Tags come in rising order.
  void add(uint64_t tag, uint32_t now_ms) {
    if (has_given_up_) return;
    if (tags_.empty()) since_ms_ = now_ms;
    tags_.push_back(tag);
  }
  void clear() { tags_.clear(); }

  // Whether the delivery with this tag has to wait.
  bool holds_back(uint64_t tag, Inputs& inputs, uint32_t now_ms) {
    for (; !tags_.empty(); tags_.pop_front(), since_ms_ = now_ms) {
      const Input* const input = inputs.find(tags_.front());
      if (input != nullptr && !input->is_answered) break;
    }
    if (tags_.empty()) return false;
    if (tag <= tags_.front()) {
      since_ms_ = now_ms;  // the worker has not got it yet
      return false;
    }
    has_given_up_ = now_ms - since_ms_ >= wait_ms_max;
    if (has_given_up_) tags_.clear();
    return !has_given_up_;
  }

 private:
  std::list<uint64_t> tags_;
  uint32_t since_ms_ = 0;
  bool has_given_up_ = false;
};

}  // namespace bellhop
