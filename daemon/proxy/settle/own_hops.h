// OwnHops: the hops that bellhop makes for a worker, after its acknowledgement or its reply. Each is put
// into the form of a client's hop, and hops.h sends it. A channel's hops keep their order while a claim is
// renewed, unless its store hangs. settle/retries.h decides when to try one. One thread (the session's).
#pragma once

#include <list>

#include "daemon/proxy/settle/hop_inputs.h"
#include "daemon/proxy/settle/hops.h"

namespace bellhop {

class OwnHops {
 public:
  OwnHops(const SessionState& state, Channels& channels, HopInputs& hop_inputs, Hops& hops)
      : state_(state), channels_(channels), hop_inputs_(hop_inputs), hops_(hops) {}

  // Tries the hop of an input that is bellhop's: with its reply, or if that is null with the input itself.
  // `done` is called as by the republisher, also with bellhop's own refusals, and must keep `reply` alive.
  void begin(Channel& channel, const Input& input, Original original, Reply* reply, Republisher::Done done);
  // Sends those whose claims are ready. True: there was one.
  bool pump();

 private:
  struct Waiting {
    ChannelTag input;
    std::shared_ptr<HopInput> taken;
    Reply* reply;
    Republisher::Done done;
  };

  void send(Waiting hop);

  const SessionState& state_;
  Channels& channels_;
  HopInputs& hop_inputs_;
  Hops& hops_;
  std::list<Waiting> waiting_;
};

}  // namespace bellhop
