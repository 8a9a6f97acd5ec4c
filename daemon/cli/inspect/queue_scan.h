// The one way in which commands read a classic or quorum queue: each message that was ready at the start is
// taken once, and is in the queue afterwards unless the command removes it (docs/on-call.md).
//
// A policy may give a quorum queue a delivery limit that AMQP cannot see. So:
//
// 1. A message is given back only if the limit is known to allow that. Any other is replaced by a copy at the
//    queue's end, and the next message is taken alone.
// 2. In a short queue, the messages behind it are copied too, which keeps the order.
// 3. In a long queue, the original of a copied or removed message is spare, and is given back as a probe. If
//    it survives, so do all messages with at most its count. The count of ready messages tells at once, but a
//    new message may deceive it. So the scan goes on until it meets the spare one, and removes it.
//    The queue may be full, so the next message is taken first, to make room.
// 4. From 4.3 on a return adds nothing to the count, so the probe can stay. Its copy waits in another queue,
//    which keeps the order and takes no room. That comes first, unless a visible limit would drop the
//    message.
// 5. Before 4.3, the limit is taken to be at least 1. If it is 0, the messages are parked from a file.
//    A worker that polls may have taken them instead, so they never go back into their queue.
// 6. No probe is possible if other programs take messages from the queue, if the queue has `retry` or
//    x-dead-letter-exchange, or if the user has no configure permission on it.
// 7. A probe that does not reappear at once may have been dead-lettered, delayed or fetched by basic.get. Its
//    copy is kept, so the message may exist twice, and the command warns. From 4.3 on, the copy is parked if
//    a worker has evidently taken the probe. A kill during a probe may leave the message twice, or only in
//    <queue>.bellhop-probe.
// 8. Without --force, no message is read if the user may not publish a copy, if an alarm does not end, or if
//    the queue has a visible delayed retry. The scan also stops at a message that is close to a visible
//    limit, or to the 20 returns at which a sidecar fails its attempt (return_cost.h). `replay` only warns of
//    a delayed retry, and continues at a message that is close to the limit.
// 9. If the queue refuses a copy, the message is parked, and the scan stops. If it cannot be parked either,
//    it is saved under $TMPDIR and given back. A command that removes every message needs no copies, but
//    treats a message that has to stay in the same way.
// 10. On 4.3, the copy of a dead letter has more headers than its original, so a full drop-head queue with a
//     byte limit would drop other messages for it. If x-max-length-bytes shows that limit, the message is
//     parked instead, unless --force is given. If no probe is possible, a message with a count of 1 is given
//     back, and only a policy with a limit of 0 drops it. A policy's byte limit is noticed only after the
//     first copy, and only if the queue has no consumers.
// 11. A kill or a lost connection raises the count of every held message, and the broker drops those above
//     the limit: up to 256, or one while messages are being copied. On 4.3 it also drops those whose count
//     equals the limit. While an alarm blocks a copy, every stop has that effect.
// 12. The scan misses messages that consumers hold, or that leave the queue meanwhile. `where`, `replay` and
//     `discard` then exit with 1, unless `discard --id` has found a message id or a run id. So does `peek`
//     if --id, --reason or --group has found nothing. Messages that another program holds from a basic.get on
//     a classic queue are missed without a warning.
//
// For rule 2, a queue is short if it has no consumers, and fewer than 256 messages are behind the copied one.
// Rule 5 applies if none of the returned messages reappears and they have no TTL. It parks up to 256 MiB, and
// the command exits with 1.
//
// A quorum queue puts a returned message behind those that were returned before. To keep the order, a search,
// or a look at a short queue, takes all of these.
#pragma once

#include <optional>
#include <ostream>
#include <set>
#include <span>

#include "config/config.h"
#include "daemon/broker/queue_lock.h"
#include "daemon/broker/queue_reader.h"
#include "daemon/cli/inspect/archive.h"
#include "daemon/cli/inspect/fingerprint.h"
#include "daemon/cli/inspect/held_file.h"
#include "daemon/cli/inspect/kept_copy.h"
#include "daemon/cli/inspect/return_cost.h"

namespace bellhop {

// All calls wait. An error is a sentence to follow the queue's name.
class QueueScan {
 public:
  // So many removed messages may be in the queue again after a kill.
  static constexpr uint64_t batch_max = 256;

  // All must outlive it. `publisher` is the connection's only one. Notes go to `err`.
  QueueScan(BrokerClient& connection, ConfirmedPublisher& publisher, std::string queue, std::ostream& err)
      : connection_(connection),
        queue_(std::move(queue)),
        err_(err),
        copies_(connection, publisher, queue_) {}

  // Waits for its turn, which lasts as long as the connection, and learns the following. Takes no message.
  Result<void> open(const config::Config& config);
  const QueueCounts& counts() const { return counts_; }
  const QueueKind& kind() const { return kind_; }
  const ReturnCost& cost() const { return cost_; }

  // Not for a stream. `force`: also if no copy can be written. `is_search`: the command is about the whole
  // queue. `removes`, unless 0: it takes at most so many and means to give none back, so it need not be able
  // to write. After an error it may be called again.
  Result<void> begin(bool force, bool is_search, uint64_t removes = 0);
  // Settles the last batch, and takes one of at most `count` messages. It is valid until the next call.
  // Empty: the end, or an interruption.
  Result<std::span<const Incoming>> next(uint64_t count);
  // Takes a message of this batch, or the postponed one, off the queue for good.
  void remove(const Incoming& message) { removed_.insert(message.tag); }
  // Leaves one message of this batch unsettled until finish().
  void postpone(const Incoming& message) { postponed_ = message; }
  // Returns when the other messages are back.
  Result<void> finish();
  // Why the command may have missed messages; empty if it has not.
  std::string why_incomplete() const;

 private:
  Result<void> await_turn();
  Result<void> take(uint64_t count);
  Result<void> settle(bool may_probe);
  bool is_at_risk(const Incoming& message) const;
  uint64_t ready_now();
  bool has_other_takers();
  bool may_copy_displace() const;
  bool replace(const Incoming& message);
  Result<void> save(const Incoming& message);
  void hold(const Incoming& message);
  bool is_worth_a_probe(const Incoming& message) const;
  bool has_room_for(const Incoming& spare) const;
  Result<void> probe(const Incoming& spare);
  Result<bool> probe_in_place(const Incoming& message);
  void do_without_backups();
  void restore(const Incoming& lost_probe);
  void park_probe(const Incoming& lost_probe);
  void stop_probing();
  bool awaits_probes() const { return !spares_.empty() || !staying_probes_.empty(); }
  bool is_own(const Incoming& message);
  void replace_held_on_proof();
  bool has_any_come_back();
  void park_held();
  void account_for(uint64_t missing);
  void note(const std::string& text);

  LockHolder lock_holder_;
  BrokerClient& connection_;
  const std::string queue_;
  std::ostream& err_;
  std::shared_ptr<const config::Config> config_;
  QueueCounts counts_;
  QueueKind kind_;
  ReturnCost cost_;
  KeptCopies copies_;
  std::optional<QueueReader> reader_;
  std::unique_ptr<Archive> archive_;

  std::vector<Incoming> batch_;
  std::multiset<std::pair<uint64_t, int64_t>> spares_;  // in the queue, by fingerprint and delivery count
  std::vector<Incoming> staying_probes_;                // in the queue, and backed up
  std::optional<Incoming> postponed_;
  std::optional<Incoming> next_spare_;  // held until the next message is taken
  std::set<uint64_t> removed_;          // by tag
  MessageSet copied_;                   // a copy may overtake other messages by its priority
  HeldFile held_, held_on_proof_;
  uint64_t left_ = 0, window_ = 1, moved_ = 0, unprotected_ = 0, saved_ = 0;
  int64_t proven_limit_ = 0;
  int probes_left_ = 0;
  std::string problem_;  // ends the scan
  bool has_lock_ = false, may_probe_in_place_ = true, needs_backups_ = false;
  bool is_forced_ = false, is_rotating_ = false, is_order_lost_ = false, may_have_limit_0_ = false;
  bool is_at_end_ = false, has_run_dry_ = false, is_search_ = false, is_among_returned_ = false;
};

}  // namespace bellhop
