// Inputs: what a channel remembers of each unsettled delivery from a queue with a plan. A hop, a retry or a
// nack names its input by tag only. A consumer without prefetch may have a million, so an entry is small.
// One thread (the session's).
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "config/queue_plan.h"
#include "daemon/broker/tag_window.h"
#include "daemon/metrics/session_meter.h"
#include "daemon/proxy/channel/input_state.h"
#include "daemon/proxy/match/ack_wait.h"
#include "proto/bytes.h"
#include "proto/run_event.h"

namespace bellhop {

struct Claim;
struct CopyBlock;
class MessageEvents;
struct RunInput;
struct Shared;

// Where the copy of a delivery is (copies.h). The copy lives as long as a place names it.
struct CopyPlace {
  std::shared_ptr<CopyBlock> block;
  uint32_t offset = 0, size_bytes = 0;
  explicit operator bool() const { return block != nullptr; }
};

// for_now: a store, a queue or the broker may take the same hop later. for_good: nothing would.
enum class RefusedHop : uint8_t { no, for_now, for_good };

struct Input {
  static constexpr uint32_t never_expires = UINT32_MAX;

  uint64_t tag = 0;
  std::shared_ptr<const config::QueuePlan> plan;  // that it arrived under
  CopyPlace copy;                                 // if one is kept, once the delivery is whole
  uint32_t consumer = 0;                          // Consumer::serial; 0: it came by basic.get
  uint16_t attempt = 1;
  RefusedHop noted_refusal = RefusedHop::no;  // by this session
  InputState state = InputState::arriving;    // Channel::move changes it
  AckKind ack_kind = AckKind::none;
  uint8_t unstored_replies = 0;             // in a row, before this delivery
  bool is_overdue : 1 = false;              // its present wait has been extended once
  bool is_acked_early : 1 = false;          // the broker has forgotten it, and only its copy is left
  bool is_answered : 1 = false;             // its work is counted
  bool has_queued_outcome : 1 = false;      // behind a publish; known for AMQP 1.0 and gone clients
  bool is_redelivered : 1 = false;          // by the broker, within this attempt
  bool follows_loss : 1 = false;            // its previous attempt lost its worker
  bool is_marked : 1 = false;               // this attempt has lost a worker at some sidecar
  bool is_worn : 1 = false;                 // the broker has delivered it several times before
  bool is_from_batch : 1 = false;           // this or an earlier attempt was nacked together with others
  bool has_waited : 1 = false;              // so its worker sees it as redelivered
  bool has_plain_stops : 1 = false;         // its itinerary's result needs no encryption (encrypted_inputs.h)
  std::shared_ptr<const Claim> found = {};  // what a store said of a claim to send on, beyond its headers
  uint64_t due_ms = 0;                      // while it waits; SessionHost::now_ms
  uint32_t arrived_ms = 0;                  // SessionMeter::now_ms
  uint32_t expires_in_ms = never_expires;   // from its arrival on
  uint32_t eta_in_ms = 0;                   // likewise: of a Celery task
  uint32_t identity = 0;                    // the same for each delivery of this attempt, if crashes count
  std::shared_ptr<const RunInput> run = {};  // run_tracking.h; null: it is at no run's step

  bool awaits_eta(uint32_t now_ms) const { return now_ms - arrived_ms < eta_in_ms; }
  // A reply or a hop may take it.
  bool takes_result() const {
    return state == InputState::with_worker ||
           (ack_kind == AckKind::ack && is_waiting(state) && state <= InputState::awaits_reload);
  }
  // Of its latest hop. From another connection, only a refusal for now is known.
  RefusedHop refused_hop() const;
  // Its hop or outcome has reached this sidecar, and waits for a store or the broker.
  bool is_answer_under_way() const;
};

// What is kept of an input that has no Input::run. Few inputs need it.
struct StrayInput {
  std::string run;                             // of a slip that is at another step
  std::optional<proto::PayloadStore> payload;  // as RunInput::payload
};

class Inputs {
 public:
  bool empty() const { return count_ == 0; }
  size_t size() const { return count_; }
  // Tags rise, but for a delivery that was held for its step. Precondition: it has a plan.
  void add(Input input);
  // Null if there is none. Good until the next add or removal.
  Input* find(uint64_t tag);
  // The oldest that `is_it` accepts, among the oldest `count_max`.
  template <typename Predicate>
  const Input* find_oldest(size_t count_max, Predicate is_it) const {
    for (size_t i = 0; !empty() && i < entries_->size() && i < count_max; ++i) {
      const Input& each = (*entries_)[i];
      if (each.plan != nullptr && is_it(each)) return &each;
    }
    return nullptr;
  }
  // Oldest first. `visit` neither adds nor removes one.
  template <typename Visit>
  void for_each(Visit visit) const {
    find_oldest(SIZE_MAX, [&visit](const Input& each) {
      visit(each);
      return false;
    });
  }
  // For Channel::move.
  void move(TagWindow& tags, uint64_t tag, InputState to, uint64_t due_ms);
  // Precondition: is_waiting(state).
  size_t count_of(InputState state) const { return waiting_counts_[static_cast<size_t>(state)]; }
  bool has_waiting() const { return !deadlines_.empty(); }
  // Of the waits, the earliest. UINT64_MAX: there is none.
  uint64_t next_due_ms() const { return deadlines_.empty() ? UINT64_MAX : deadlines_.begin()->first; }
  // Precondition: there is one.
  Input& next_due() { return *find(deadlines_.begin()->second); }
  // The tags of those that wait, rising.
  std::vector<uint64_t> waiting() const;

  // `text` is the refusal's, as a reply text.
  void note_refused_hop(uint64_t tag, RefusedHop how, std::string_view text);
  bool has_refusals() const { return !refusals_.empty(); }  // for good
  // The reason of its failure. Precondition: its hop was refused for good.
  std::string refusal_of(uint64_t tag) const;
  // The worker has answered. Its first answer ends the time that counts as the step's work.
  void end_work(uint64_t tag, const MessageEvents& events, WorkEnd how = WorkEnd::answered);

  // Both are for an input that is here. The first adds the entry if there is none, and the second returns
  // null.
  StrayInput& stray(uint64_t tag) { return strays_[tag]; }
  const StrayInput* find_stray(uint64_t tag) const {
    const auto found = strays_.find(tag);
    return found != strays_.end() ? &found->second : nullptr;
  }

  void mark_acked_early(Input& input) {
    input.is_acked_early = true;
    acked_early_count_++;
  }
  size_t acked_early_count() const { return acked_early_count_; }
  // For finish_input().
  void remove(uint64_t tag);
  void remove_settled(const TagWindow& tags);
  void clear();

 private:
  void compact();
  void end_wait(const Input& input);

  // By tag. A removed entry has no plan. Optional, because an empty deque allocates.
  std::optional<std::deque<Input>> entries_;
  Input* last_found_ = nullptr;  // one event looks its input up several times
  size_t count_ = 0, acked_early_count_ = 0;
  std::map<uint64_t, std::string> refusals_;
  std::map<uint64_t, StrayInput> strays_;
  // Both are derived from the entries.
  std::set<std::pair<uint64_t, uint64_t>> deadlines_;  // due_ms and tag
  std::array<uint32_t, static_cast<size_t>(InputState::in_hop)> waiting_counts_{};
};

// The worker has answered this delivery, so it has not died of it (settle/lost_workers.h).
void clear_suspicion(Shared& shared, const Input& input);

// The tag that bellhop-ack names, 0 without that header. Nothing: the client has no such delivery.
std::optional<uint64_t> input_tag_of(const TagWindow& tags, Bytes header_fields);

}  // namespace bellhop
