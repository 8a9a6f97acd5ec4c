// PatientPublishes: decides how long a publish without confirms waits for the broker, and what may pass it.
//
// A publish that the spool does not take waits broker.connect_timeout for a broker, and is then refused. But
// a client without confirms takes its publishes for sent, and without a spool it could not have connected,
// and would have kept them. So on a connection that has never used the spool, such a publish is *patient*:
//
// 1. It waits as long as a late publish does (publish/late_publishes.h).
// 2. Once the client awaits an answer behind it, closes the connection, or uses the spool, it waits
//    broker.connect_timeout more. If it is then refused, the connection's close gets no close-ok, which would
//    hide the loss.
// 3. A publish of a spooling route passes it, because the refusal closes the channel. If the spool refuses
//    that publish, the channel is closed only behind the patient one.
// 4. A declaration that memory can answer passes it too, because many clients repeat theirs for each publish.
//
// The standby owns the channels' queues. One thread (the session's).
#pragma once

#include <list>
#include <optional>

#include "daemon/proxy/offline/session_declarations.h"
#include "daemon/proxy/offline/standby_channels.h"

namespace bellhop {

class PatientPublishes {
 public:
  enum class Step : uint8_t {
    run,  // it is not patient, or no longer: it goes to the broker or is refused, as any other publish
    wait,
    end_session
  };

  PatientPublishes(StandbyState& state, StandbyChannels& channels, const SessionDeclarations& declarations)
      : state_(state), channels_(channels), declarations_(declarations) {}

  // Notes since when the connection is closing. The standby calls it before it runs any command.
  void watch_close();
  // Rules 1 and 2, for a command of the kind `publish`. `queue` is its channel's; null: nothing waits there.
  Step next_step(const StandbyChannel& channel, Command& publish, const std::list<Command>* queue);

  // Rules 3 and 4. Precondition: `queue`, that of the command's channel, is not empty.
  bool may_pass(const Command& command, const std::list<Command>& queue) const;
  // A command has passed this queue.
  void keep_place(std::list<Command>& queue);
  // Runs such a place. False: it has to wait.
  bool run_passed(StandbyChannel& channel);

 private:
  bool is_patient(const StandbyChannel& channel, const Command& publish) const;
  uint64_t patience_end_ms(const Command& publish, const std::list<Command>* queue) const;

  StandbyState& state_;
  StandbyChannels& channels_;
  const SessionDeclarations& declarations_;
  std::optional<uint64_t> closes_since_ms_;
};

}  // namespace bellhop
