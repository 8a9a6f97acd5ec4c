// Fetcher: gets the payloads of claims from the stores, verified before the first byte goes out, and
// keeps what no store can give now.
//
//   accept ─► queued ─► fetching ─┬─ object ──────────────► ready: its queue hands it over
//                         ▲       ├─ missing, corrupt, bad key or store ──► failed
//                         └─ waiting ◄─ unavailable (backoff, up to consume.hold_max, then failed)
//
// A store that stands still gives no answer at all: what it has been silent about for consume.hold_max, and
// for 10 s at least, has failed too. A late answer is ignored. What failed is taken from here with
// take_failed().
//
// A delivery whose step the configuration lacks waits in the same way, until DeliveryFrames releases it.
//
// With `payload: none` nothing is fetched. The stores are asked only for a size that the claim does not say.
//
// Never a requeue, and never a close of the channel for a store's sake: both count against a quorum queue's
// delivery limit, for all that the channel has not acknowledged.
//
// Each end of a channel raises the delivery count of what was held, and RabbitMQ 4 drops a message after 20
// deliveries by default. So a hold ends early, and the message is parked, by these rules:
//
// 1. A delivery whose store is unavailable is not held if its x-delivery-count is at least 2.
// 2. A delivery of another store, or of an unknown step, is not held if that count is at least 10.
// 3. A hold ends as soon as a delivery with a count of 10 or more waits behind it, because the broker would
//    requeue and drop that one too.
//
// The park of a stream's message leaves its reader a gap, and its replay repeats it for every reader. So one
// hold can outlast consume.hold_max:
//
// 4. A stream's delivery is held until the payload of a later delivery on its channel has been read, which
//    shows that the fault is its own. If a store here has failed it, that store must have given the later
//    payload. It then gets one more try, since the store may just have come back. If the prefetch reaches no
//    such payload, the reader stops: its key may only be late, or its store only away.
//    Declined: always to park at consume.hold_max. An outage left three readers 10 of 20 events each.
//    Declined: to read an earlier payload again. That also succeeds while a new key, or the permission for a
//    new writer's objects, is late.
// 5. Rule 4 does not apply if the store has answered for this one object. An archived object fails at once.
//    One that every store here lacks, while its own store is not configured, fails at consume.hold_max. That
//    store may have been removed for good, or may only have another name here.
//
// A payload is missing only if all the stores that may be asked are available, and none has it. A client
// whose basic.get was held gets get-empty after the park. With `payload: none`, a missing or damaged payload
// can go unnoticed until a later step reads it.
//
// A hold can outlast the broker's consumer timeout. RabbitMQ then closes the channel, but 4.3 cancels the
// consumer and takes the message back. A result for that delivery is nacked, or the run would exist twice.
//
// One thread (the session's).
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/deliver/read_ahead.h"
#include "daemon/proxy/deliver/unpack_queue.h"

namespace bellhop {

class Fetcher : SessionPart {
 public:
  Fetcher(const SessionPart& session, TransferSlots& slots);

  // Puts a claim at the end of its queue and begins with it. Its tag is bellhop's already.
  void accept(Channel& channel, const std::shared_ptr<Delivery>& delivery);
  // Asks the stores from the first on; queued while the session's transfers are all taken, or it has read
  // enough ahead.
  void start(const std::shared_ptr<Delivery>& delivery);
  // Ends the hold of the queue's front before consume.hold_max, if it keeps a delivery waiting that is near
  // the broker's limit, or if its claim is another store's and its turn has come. Precondition: the front is
  // waiting.
  void review_hold(const DeliveryQueue& queue);
  // Begins with what is queued as far as there are places, and lends memory. Once a turn.
  void pump();
  // Deliveries that no store gives, in the order in which that was found. Those of channels that have ended
  // are among them.
  std::vector<std::shared_ptr<Delivery>> take_failed() { return std::exchange(failed_, {}); }
  bool has_failed() const { return !failed_.empty(); }
  // Retries what waits, and fails what no store answers. From the session's tick. Milliseconds until
  // something waits for its turn, or nothing.
  std::optional<uint64_t> tick();

 private:
  static ClaimContent& claim_of(Delivery& delivery) { return delivery.claim({}); }
  static Hold& hold_of(Delivery& delivery) { return delivery.hold({}); }
  bool has_place() const;
  void read_claim_headers(Delivery& delivery) const;
  void report_age(const Delivery& delivery, int64_t written_at_ms) const;
  void on_missing(const std::shared_ptr<Delivery>& delivery);
  // Asks again later. Once consume.hold_max is over, or at once when the delivery came back before, it has
  // failed.
  void hold(const std::shared_ptr<Delivery>& delivery, std::string why);
  void give_up(const std::shared_ptr<Delivery>& delivery);
  void report_held(Delivery& delivery, uint64_t since_ms) const;
  std::optional<uint64_t> retry();
  std::optional<uint64_t> look_for_silence();
  // How long nothing may come of it.
  uint64_t patience_ms(const Delivery& delivery) const;
  void ask(const std::shared_ptr<Delivery>& delivery);
  void stat(const std::shared_ptr<Delivery>& delivery);
  void note_found(const Delivery& delivery, Claim found);
  void fetched(const std::shared_ptr<Delivery>& delivery, FetchResult result);
  void restored(Channel& channel, Delivery& delivery, FetchResult result);
  void fail(const std::shared_ptr<Delivery>& delivery, DeliveryFailure failure);

  TransferSlots& slots_;
  UnpackQueue unpack_queue_;
  ReadAhead read_ahead_;
  std::list<std::weak_ptr<Delivery>> queued_, waiting_;
  std::vector<std::shared_ptr<Delivery>> failed_;
  uint64_t next_look_ms_ = 0;      // for silence
  uint64_t last_piece_at_ms_ = 0;  // of any of the session's fetches
  std::minstd_rand jitter_;
};

}  // namespace bellhop
