// The stages of a delivery's content, and its activities: the fetch with its hold, the spill and the park.
// Each has only the data that means something meanwhile. delivery.h draws how they follow each other.
// Plain state. One thread (the session's).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "daemon/claims/claim_store.h"
#include "daemon/metrics/session_meter.h"
#include "daemon/metrics/waits.h"
#include "daemon/proxy/context/transfer_slots.h"

namespace bellhop {

class Delivery;
class SpillFile;

// Why the client is not handed a delivery as usual.
struct DeliveryFailure {
  enum class Cause : uint8_t {
    unrestorable,  // no store gives its payload, or the configuration lacks its step
    consumer_end,  // its no_ack consumer has ended
    backlog,       // likewise, but that consumer can still get it if its park fails (deliver/no_ack_ends.h)
  };
  ParkReason counted_as = ParkReason::other;
  std::string reason = {};  // for people
  Cause cause = Cause::unrestorable;
};

namespace stage {

// More frames of its content are still to come.
struct Arriving {};
struct Whole {};

// Its frames, or the body of a message that awaits its step, are in a scratch file. deliver/spill.h moves it.
struct Spilled {
  std::shared_ptr<SpillFile> file;
  uint64_t offset = 0;
  size_t bytes = 0;
  size_t unwritten_bytes = 0;  // they stay in memory until the file has them
  bool has_offset_header = false;
  bool is_returning = false;  // it is being read
};

// A claim for which no store is asked: it is about to be parked, or its park was dropped.
struct Unfetched {};
// It waits for a transfer's place.
struct Queued {
  uint64_t since_ms = 0;
};
struct Fetching {
  TransferSlot slot;
  std::shared_ptr<FetchWatch> watch;
  uint64_t quiet_since_ms = 0;  // nothing has come of it since then
  uint32_t pieces_seen = 0;     // of the watch
  bool is_stalled = false;      // its store has not answered for a while
};
// It is tried again at Hold::retry_at_ms.
struct Waiting {};
// The object is local and verified. Under `payload: none` it is empty.
struct Ready {
  std::shared_ptr<LocalObject> object;
  TransferSlot slot;
};
struct Failed {
  DeliveryFailure failure;
};
// The client gets the message that the broker sent, because it can be neither restored nor parked.
struct AsItStands {
  DeliveryFailure failure;
};

}  // namespace stage

// The wait of a delivery for a store or for its step. It lasts through all tries. deliver/fetcher.h writes
// it.
struct Hold {
  std::string unavailable;      // why the latest try could not decide; empty when every store said no
  bool lacks_identity = false;  // `unavailable` says that no identity opens the object
  bool was_reported = false;
  bool has_readable_behind = false;  // a later payload of its channel was read before its latest try
  uint32_t failures = 0;             // of tries in a row
  uint64_t began_ms = 0, retry_at_ms = 0, give_up_at_ms = 0;

  // What `status` shows, from its report until the delivery's outcome is known.
  struct Shown {
    CountLease held;
    std::unique_ptr<Wait> awaited;       // what this sidecar lacks, if its own set-up is the cause
    std::unique_ptr<Wait> lacked_store;  // likewise, but it changes no rule
    uint64_t since_ms = 0;
  } shown;
};

// The search for a claim's payload. deliver/fetcher.h writes it.
struct Fetch {
  // One try, which asks the stores in their order.
  struct Round {
    uint64_t generation = 0;  // of the configuration that gave this order
    size_t next_store = 0;
    std::optional<size_t> failing_store = {};  // the one that Hold::unavailable is from
    DeliveryFailure refusal = {};              // why a store said no
  };

  // The one that was asked last, or the failing one while it waits. It outlives the object that it has open.
  std::shared_ptr<ClaimStore> store;
  std::variant<stage::Unfetched, stage::Queued, stage::Fetching, stage::Waiting, stage::Ready, stage::Failed,
               stage::AsItStands>
      stage;
  Round round;
  Hold hold;
};

// A delivery's way to its parked queue, through all tries. deliver/undeliverable.h writes it.
struct Park {
  const Delivery& delivery;  // which owns this
  DeliveryFailure failure;
  uint64_t since_ms = 0;
  uint32_t failures = 0;     // in a row, after those of its hold
  bool was_plain = false;    // so its frames were ready, and there is nothing to hand over as it stands
  bool is_reported = false;  // that it can be neither restored nor parked
  std::string refusal = {};  // the latest
};

}  // namespace bellhop
