// The index's rules for a *failure's copy*: a worker's publish of its input to the step's `fails_to`
// (docs/failure-copies.md). The index's mutex guards what the two sessions share.
//
//   the copy's session:   begin ─► add ... ─► end_body ─► its end ──┐ fails one input, or the next of several
//   the input's:          open ─► settle ─► close ◄─────────────────┘
#pragma once

#include "daemon/pipeline/body_marks.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// Describes one input for the comparison. It must not be open when its entry ends.
class FailureWatch : public std::enable_shared_from_this<FailureWatch> {
 public:
  FailureWatch(const SessionState& state, const InputIndex::Entry& entry,
               std::shared_ptr<const config::QueuePlan> plan, const ParsedHeader& header);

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
  bool is_closing() const { return is_closing_; }  // only the input's thread writes it
  // Where the latest publish to its `fails_to` went that was no input's copy.
  std::optional<Destination> unmatched_publish() const;

 private:
  friend class FailureCopy;

  InputIndex& index_;
  const InputIndex::Entry& entry_;
  const std::shared_ptr<const config::QueuePlan> plan_;
  const std::string vhost_, user_, message_id_, run_;
  std::unique_ptr<BodyMarksReader> reader_;
  BodyMarks body_;
  bool is_open_ = false, is_closing_ = false;
  uint64_t settled_number_ = 0;  // among all settlements; 0: its worker has it
  size_t arriving_count_ = 0;
  std::string failure_;
  // The reasons of copies that fit other inputs too. The one that takes a reason empties it.
  std::vector<std::shared_ptr<std::string>> shared_failures_;
  std::optional<Destination> unmatched_;
};

// A publish that may be a copy. Its candidates cannot close while it lives, and its end fails one of them.
class FailureCopy {
 public:
  // Null: the publish is no copy.
  static std::unique_ptr<FailureCopy> begin(const SessionState& state, uint16_t channel,
                                            const proto::Publish& publish, const ParsedHeader& header);
  explicit FailureCopy(InputIndex& index) : index_(index) {}
  ~FailureCopy();
  FailureCopy(const FailureCopy&) = delete;
  FailureCopy& operator=(const FailureCopy&) = delete;

  void add(Bytes piece) { body_.add(piece); }
  // Returns whether it is a copy.
  bool end_body();

 private:
  struct Candidate {
    std::shared_ptr<FailureWatch> input;
    const config::FailsTo* rule;  // of its plan
    bool has_id;                  // the input's message id
    bool may_have_body;           // the input's, which would make it a copy
    bool is_on_connection, is_on_channel;
    bool fits;  // until the body is whole: by the header alone
  };
  void blame() const;

  InputIndex& index_;
  std::vector<Candidate> candidates_;
  std::vector<std::shared_ptr<FailureWatch>> open_inputs_;  // they remember `to_` if no candidate fits
  Destination to_;
  BodyMarksReader body_;
  std::string reason_;
  uint64_t settled_before_count_ = 0;
};

}  // namespace bellhop
