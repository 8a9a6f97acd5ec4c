// FailureCopies: finds the input of which a publish to a step's `fails_to` is a copy
// (docs/failure-copies.md). The publish may come on any connection.
//
//   its session:   begin ─► add ... ─► end_body ─► its end ──┐ blames one input, or the next of several
//   the input's:   Watch ─► open ─► settle ─► close ◄────────┘
//
// Any thread. A Watch and an Arriving each belong to one, and the FailureCopies outlives both.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <unordered_set>
#include "config/queue_plan.h"
#include "daemon/pipeline/body_marks.h"
#include "daemon/proxy/context/input_index.h"
#include "proto/content_header.h"
#include "proto/method.h"

namespace bellhop {

class FailureCopies {
  struct Watched;

 public:
  // The channel that a delivery or a publish is on.
  struct Sender {
    std::string_view vhost, user;
    uint64_t session_id = 0;
    uint16_t channel = 0;
  };

  // Of one input.
  class Watch {
   public:
    // `wake` is called on any thread, under the mutex: the input has failed, or close() may succeed now.
    Watch(FailureCopies& all, std::shared_ptr<const config::QueuePlan> plan, const Sender& sender,
          const proto::ContentHeader& header, std::function<void()> wake);
    ~Watch() { set_open(false); }
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;

    // The body as its worker gets it, until the watch is first opened. A claim's payload begins anew.
    void begin_body();
    void add(Bytes piece);
    // Only an input that its worker has, or whose settlement waits, has copies.
    void set_open(bool is_open);
    // Why it has failed; empty if it has not. `is_settled`: by its worker, so it also takes the blame for a
    // copy that fits several inputs.
    std::string take_failure(bool is_settled);
    // No later publish is its copy. False: one may be arriving, or has just come.
    bool close();
    bool is_closing() const;
    // Where the latest publish to its `fails_to` went that was no input's copy.
    std::optional<Destination> unmatched_publish() const;

   private:
    FailureCopies& all_;
    const std::shared_ptr<Watched> input_;
    std::unique_ptr<BodyMarksReader> body_;
  };

  // A publish that may be a copy. Its inputs cannot close while it lives, and it is blamed on them at its
  // end.
  class Arriving {
   public:
    explicit Arriving(FailureCopies& all) : all_(all) {}
    ~Arriving();
    Arriving(const Arriving&) = delete;
    Arriving& operator=(const Arriving&) = delete;

    void add(Bytes piece) { body_.add(piece); }
    // True: it is a copy.
    bool end_body();

   private:
    friend class FailureCopies;
    struct Candidate {
      std::shared_ptr<Watched> input;
      const config::FailsTo* rule;  // of its plan
      bool has_id;                  // the input's message id
      bool may_have_body;           // the input's, which would make it a copy
      bool is_on_connection, is_on_channel;
      bool fits;  // until the body is whole: by the header alone
    };
    void blame() const;

    FailureCopies& all_;
    std::vector<Candidate> candidates_;
    std::vector<std::shared_ptr<Watched>> open_inputs_;  // they remember `to_` if no candidate fits
    Destination to_;
    BodyMarksReader body_;
    std::string reason_;
    uint64_t settled_before_count_ = 0;
  };

  // Cheap while no input is watched. False: no publish to there is a copy.
  bool may_be_copy(const proto::Publish& publish) const {
    return is_watching_.load(std::memory_order_relaxed) && is_listed(publish);
  }
  // Null: the publish is no copy.
  std::unique_ptr<Arriving> begin(const proto::Publish& publish, const proto::ContentHeader& header,
                                  const Sender& sender);

 private:
  bool is_listed(const proto::Publish& publish) const;

  mutable std::mutex mutex_;
  std::map<const config::QueuePlan*, std::unordered_set<std::shared_ptr<Watched>>> open_;
  uint64_t settled_count_ = 0;
  std::atomic<bool> is_watching_{false};
};

}  // namespace bellhop
