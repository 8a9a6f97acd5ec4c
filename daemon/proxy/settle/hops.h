// Hops sends a step's result to the next stop, in place of the step's input. A client asks for that by a
// publish to bellhop.next, and gets the outcome as its confirm. For an ack or a reply, bellhop makes the hop
// itself.
//
//   decide ─► write ─► send ─► the broker's outcome ─► end
//     └─────────┴─► refused
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/copies/hop_input.h"
#include "daemon/proxy/outcome/publish_refusals.h"
#include "daemon/proxy/settle/unsent_results.h"

namespace bellhop {

class Hops : SessionPart {
 public:
  // What a hop's report and answer need.
  struct Hop : Republisher::Replacement {
    NextStop next;                     // but its `pipeline`, which a reload may end
    std::string pipeline;              // the name of that one
    std::optional<FetchFailure> lost;  // why bellhop parks the input of its own accord
    std::string routing_key, route, filled_message_id;
    std::string parked_from;    // the queue of a park's input
    uint64_t size_bytes = 0;    // of the client's body
    Bytes header;               // in `header_frame`, or in the input's copy
    Buffer header_frame, body;  // the client's, for a return
    StoredClaim stored;
    MemoryLease memory;
    std::unique_ptr<HopPlaces> places;  // null for a hop of an untracked pipeline
    // The rest is for a client's hop.
    ChannelTag confirm;  // tag 0 without confirms
    ChannelTag input_place;
    bool mandatory = false, fell_back = false;
    Pending own_pending;  // of its channel, if that is not its input's
    std::unique_ptr<InputIndex::Hop> running;
  };

  Hops(const SessionPart& session, Republisher& republisher, PublishTracker& tracker, Closing& closing,
       PublishRefusals& refusals, UnsentResults& results, LowerHalf& lower)
      : SessionPart(session),
        republisher_(republisher),
        tracker_(tracker),
        closing_(closing),
        refusals_(refusals),
        results_(results),
        lower_(lower) {}
  // A hop's turn in its channel's order; its payload is in memory or in a store. Takes what it needs out of
  // the job.
  void release(Channel& channel, PublishJob& job);
  // Sends `reply` on for a worker, or the input if that is null. Unless it is refused here, the hop's `done`
  // gets the outcome and must call end(). `taken` lives until then.
  std::optional<HopRefusal> release_own(Channel& channel, const Input& input, HopInput& taken,
                                        const Reply* reply, const std::shared_ptr<Hop>& hop);
  // Reports the outcome, and answers the client if the hop is its own.
  void end(Hop& hop, const Republisher::Outcome& outcome);
  // Gives the client back a publish that was collected as a hop, and has no destination.
  void return_unroutable(Channel& channel, PublishJob& job, uint64_t client_tag);

 private:
  struct Request;
  std::optional<HopRefusal> decide(const Request& request, NextStop& next);
  std::string ackless_error(const NextStop& next, const Request& request) const;
  std::optional<Destination> find_caller(const Request& request, const Hop& hop) const;
  std::optional<HopRefusal> write(const Request& request, Hop& hop);
  std::optional<HopRefusal> write_park(const Request& request, Hop& hop);
  void send(const Request& request, const std::shared_ptr<Hop>& hop);
  void note_outcome(Hop& hop, const Republisher::Outcome& outcome) const;
  void report(Hop& hop, const Republisher::Outcome& outcome) const;
  void answer(Channel& channel, Hop& hop, const Republisher::Outcome& outcome);
  void hand_back(Channel& channel, Hop& hop, std::string_view exchange, const Republisher::Outcome& outcome);

  Republisher& republisher_;
  PublishTracker& tracker_;
  Closing& closing_;
  PublishRefusals& refusals_;
  UnsentResults& results_;
  LowerHalf& lower_;
};

}  // namespace bellhop
