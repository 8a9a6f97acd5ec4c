// Finds a poison message: one over which the broker closes the whole connection. The close names no message,
// so all that were under way then go one at a time. Only the forwarder's thread uses it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace bellhop {

class PoisonSearch {
 public:
  // Whether this message must wait until no other is under way.
  bool must_wait(uint64_t id) const { return std::min(id, last_id_) <= suspects_to_id_; }
  bool is_suspect(uint64_t id) const { return id <= suspects_to_id_; }
  bool has_sent_suspect_last() const { return is_suspect(last_id_); }
  void note_sent(uint64_t id) {
    last_id_ = id;
    highest_id_ = std::max(highest_id_, id);
  }
  // The broker closed the connection while messages were under way. Gives the poison message's id, or 0.
  uint64_t note_close() {
    if (last_id_ > std::exchange(suspects_to_id_, highest_id_)) return 0;  // it may not have been alone
    if (std::exchange(blamed_id_, last_id_) != last_id_) closes_ = 0;
    return ++closes_ >= closes_max ? last_id_ : 0;
  }

 private:
  static constexpr uint64_t closes_max = 3;  // one close may be the broker's own fault
  uint64_t last_id_ = 0, highest_id_ = 0, suspects_to_id_ = 0, blamed_id_ = 0, closes_ = 0;
};

}  // namespace bellhop
