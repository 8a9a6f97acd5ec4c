// Hops: what a publish to bellhop.next does. The slip is advanced, and the result is republished to the next
// stop in place of the input (header bellhop-ack). The outcome is the client's confirm.
//
//   decide ─► write ─► send ─► the broker's outcome ─► report, answer
//     └─────────┴─► refused
//
// One thread (the session's).
#pragma once

#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/publish_refusals.h"
#include "daemon/proxy/settle/unsent_results.h"

namespace bellhop {

class Hops {
 public:
  Hops(SessionState& state, const Channels& channels, SessionMemory& memory, Republisher& republisher,
       const BrokerExchanges& exchanges, PublishTracker& tracker, Closing& closing, PublishRefusals& refusals,
       UnsentResults& results, LowerHalf& lower)
      : state_(state),
        channels_(channels),
        memory_(memory),
        republisher_(republisher),
        exchanges_(exchanges),
        tracker_(tracker),
        closing_(closing),
        refusals_(refusals),
        results_(results),
        lower_(lower) {}
  // A hop's turn in its channel's order; its payload is in memory or in a store. Takes what it needs out of
  // the job.
  void release(Channel& channel, PublishJob& job);
  // The same for a hop that bellhop makes for a worker (settle/own_hops.h). The job has neither method nor
  // plan, and the outcome goes to `done` instead of the client.
  void release_own(Channel& channel, PublishJob& job, const Input& input, Republisher::Done done);
  // Gives the client back a publish that was collected as a hop, and has no destination.
  void return_unroutable(Channel& channel, PublishJob& job, uint64_t client_tag);

 private:
  struct Request;
  struct Hop;
  struct Refusal;
  std::optional<Refusal> start(const Request& request);
  std::optional<Refusal> decide(const Request& request, NextStop& next);
  std::string ackless_error(const NextStop& next, const proto::ContentHeader& header,
                            const config::RoutingTable& routing) const;
  std::optional<Refusal> write(const Request& request, Hop& hop,
                               std::optional<Republisher::Message>& message);
  Result<Republisher::Message> park_of_input(const HopInput& input, std::string queue,
                                             std::string_view reason) const;
  bool put_hop(Republisher::Message& message, const Hop& hop, const Request& request);
  void send(const Request& request, const std::shared_ptr<Hop>& hop,
            std::optional<Republisher::Message> message);
  void note_outcome(Hop& hop, const Republisher::Outcome& outcome) const;
  void report(Hop& hop, const Republisher::Outcome& outcome) const;
  void answer(Channel& channel, Hop& hop, const Republisher::Outcome& outcome);
  void hand_back(Channel& channel, Hop& hop, std::string_view exchange, const Republisher::Outcome& outcome);

  SessionState& state_;
  const Channels& channels_;
  SessionMemory& memory_;
  Republisher& republisher_;
  const BrokerExchanges& exchanges_;
  PublishTracker& tracker_;
  Closing& closing_;
  PublishRefusals& refusals_;
  UnsentResults& results_;
  LowerHalf& lower_;
};

}  // namespace bellhop
