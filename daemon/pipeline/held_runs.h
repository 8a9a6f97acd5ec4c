// HeldRuns: the runs of which this sidecar holds an unsettled delivery. They tell a slip that a worker copied
// onto another message from one that resumes, and an acknowledgement that follows a hop from one that ends
// its run. They also tell an input of a hop that came on another connection. Only hashes are kept. Any
// thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string_view>
#include <unordered_map>

namespace bellhop {

class HeldRuns {
 public:
  // A run at one position of its slip.
  struct Place {
    std::string_view run;
    uint64_t position = 0;
  };

  enum class HopState : uint8_t { none, under_way, refused_for_now };

  // A hop that does not name its input is under way from a place while this lives. The HeldRuns outlives it.
  class Hop {
   public:
    // It stands for the deliveries there that have its message id, or for all if none has.
    Hop(HeldRuns& runs, const Place& place, std::string_view message_id);
    ~Hop();
    Hop(const Hop&) = delete;
    Hop& operator=(const Hop&) = delete;

    // Its deliveries remember it, until the next hop.
    void refuse_for_now();

   private:
    void set(HopState state);

    HeldRuns& runs_;
    const uint64_t key_, message_hash_;
    HopState state_ = HopState::none;
  };

  // One delivery is held while this lives. The HeldRuns outlives it.
  class Hold {
   public:
    Hold(HeldRuns& runs, const Place& place, std::string_view message_id);
    ~Hold();
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;

    bool has_hopped() const { return has_hopped_; }
    HopState hop_state() const { return hop_state_; }

   private:
    friend class HeldRuns;
    HeldRuns& runs_;
    const uint64_t key_, message_hash_;
    std::atomic<bool> has_hopped_{false};
    std::atomic<HopState> hop_state_{HopState::none};
  };

  // A delivery is held there, and none with this message id.
  bool holds_only_others(const Place& place, std::string_view message_id) const;
  // A hop has left that place without naming its input.
  void note_hop(const Place& place);

 private:
  mutable std::mutex mutex_;
  std::unordered_multimap<uint64_t, Hold*> holds_;
};

}  // namespace bellhop
