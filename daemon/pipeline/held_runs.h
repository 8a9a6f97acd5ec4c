// HeldRuns: the runs of which this sidecar holds an unsettled delivery. They tell a slip that a worker copied
// onto another message from one that resumes, and an acknowledgement that follows a hop from one that ends
// its run. They also tell an input of a hop or a resend that came on another connection. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string_view>
#include <unordered_map>
#include "config/queue_plan.h"
#include "daemon/pipeline/resend.h"

namespace bellhop {

class HeldRuns {
 public:
  // A run at one position of its slip.
  struct Place {
    std::string_view run;
    uint64_t position = 0;
  };

  // Of a delivery's latest hop. none: also after one that was cut off.
  enum class HopState : uint8_t { none, arriving, under_way, confirmed, refused_for_now, refused_for_good };
  static bool is_running(HopState state) {
    return state == HopState::arriving || state == HopState::under_way;
  }
  enum class ResendState : uint8_t { possible, arriving, closed };

  // Where a delivery came from, and where its resend has to go.
  struct Source {
    std::shared_ptr<const config::QueuePlan> plan;
    std::shared_ptr<const ResendInbox> inbox;
    uint64_t address_hash = 0;  // destination_hash() of what the worker saw
    uint64_t task_hash = 0;     // CeleryTask::hash
    uint16_t channel = 0;
    uint64_t generation = 0, tag = 0;
    uint64_t vhost_hash = 0;
    uint64_t size_bytes = 0;  // of its payload
  };

  // A hop that has not taken its input by its tag, from its first frames on. The HeldRuns outlives it.
  class Hop {
   public:
    // It stands for the deliveries there that have its message id, or for all if none has.
    Hop(HeldRuns& runs, const Place& place, std::string_view message_id);
    ~Hop();
    Hop(const Hop&) = delete;
    Hop& operator=(const Hop&) = delete;

    // Its deliveries remember an outcome until the next hop.
    void set(HopState state);

   private:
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
    // One has failed since the latest began.
    bool has_lost_hop() const { return has_lost_hop_; }
    // `ended` is called once, on any thread and under the mutex, when the next hop has its outcome. True: one
    // is running now.
    bool await_hop(std::function<void()> ended);

    // Once. From now on a publish may be its resend.
    void expect_resend(Source source);
    ResendState resend_state() const { return resend_state_; }
    // No later publish is its resend. False: one is arriving.
    bool close();
    // What was arriving is no resend, or one of an earlier delivery.
    void reopen() { resend_state_ = ResendState::possible; }
    bool is_celery_task() const { return source_.task_hash != 0; }
    // A publish with its run has gone to another place than its queue.
    bool was_copied() const { return was_copied_; }
    // Where the latest of them went that had its message id, its task or its size.
    std::optional<Destination> copied_to() const;

   private:
    friend class HeldRuns;
    HeldRuns& runs_;
    const uint64_t key_, message_hash_;
    const Hop* running_hop_ = nullptr;  // the latest; these two are under the mutex
    std::function<void()> hop_ended_;
    std::atomic<bool> has_hopped_{false}, has_lost_hop_{false};
    std::atomic<HopState> hop_state_{HopState::none};
    Source source_;  // under the mutex, which its own session need not take to read it
    std::atomic<ResendState> resend_state_{ResendState::closed};
    std::atomic<bool> was_copied_{false};
    std::unique_ptr<Destination> copied_to_;  // under the mutex
  };

  // A delivery is held there, and none with this message id.
  bool holds_only_others(const Place& place, std::string_view message_id) const;
  // Cheap. False: a publish with this content header is no resend.
  bool may_be_resend(Bytes content_header) const {
    return resendable_count_.load(std::memory_order_relaxed) != 0 && names_run_or_task(content_header);
  }
  // Null: the publish is no resend.
  std::unique_ptr<ArrivingResend> begin_resend(std::string_view exchange, std::string_view routing_key,
                                               const proto::ContentHeader& header, std::string_view vhost);

 private:
  static bool names_run_or_task(Bytes content_header);
  void erase(uint64_t key, const Hold* hold);

  mutable std::mutex mutex_;
  std::unordered_multimap<uint64_t, Hold*> holds_;  // by place, and Celery's tasks by their hash too
  std::atomic<size_t> resendable_count_{0};
};

}  // namespace bellhop
