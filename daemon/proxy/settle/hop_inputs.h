// HopInputs: decides at a hop's first bytes whether its body is needed, and prepares what is sent in its
// place (docs/internals/decisions.md, "A payload is stored once").
//
//   the hop                     its body              what is sent
//   ends its route              dropped               nothing
//   has `payload: read`         hashed and dropped    the input's body or claim
//   has `payload: none`         must be empty         the same
//   is empty, its step unknown  -                     the same
//   parks an input with a copy  dropped               the copy
//   any other                   kept                  its body
//
// One thread (the session's).
#pragma once

#include <list>
#include <memory>

#include "daemon/pipeline/claim_headers.h"
#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/hop_input.h"
#include "daemon/proxy/publish_tracker.h"

namespace bellhop {

class HopInputs {
 public:
  // `executor` runs what the stores answer on the session's thread.
  HopInputs(const SessionState& state, SessionHost& host, const Channels& channels, SessionMemory& memory,
            PublishTracker& tracker, Copies& copies, std::shared_ptr<Executor> executor)
      : state_(state),
        host_(host),
        channels_(channels),
        memory_(memory),
        tracker_(tracker),
        copies_(copies),
        executor_(std::move(executor)) {}

  // Once for the hop that is arriving on the channel. Null: its body is kept, and it needs nothing of its
  // input.
  std::shared_ptr<HopInput> begin(Channel& channel, bool is_offloaded);
  // For a hop that bellhop makes for a worker. `sends_input`: it has no reply.
  std::shared_ptr<HopInput> of_own_hop(const Input& delivery, Original original, bool sends_input);
  // Its last byte came.
  void finish(const std::shared_ptr<HopInput>& input);
  // Starts the renewals that waited for others to end, and gives up those whose store hangs. Once a turn.
  // True: it did either.
  bool pump();

 private:
  void load(const std::shared_ptr<HopInput>& input, const CopyPlace& copy);
  void keep(HopInput& input, Original original);
  void prepare(HopInput& input);
  void renew(HopInput& input, std::string key, ClaimHeaders known);
  bool check_silence();

  const SessionState& state_;
  SessionHost& host_;
  const Channels& channels_;
  SessionMemory& memory_;
  PublishTracker& tracker_;
  Copies& copies_;
  const std::shared_ptr<Executor> executor_;
  // Those that need a store: each running one may hold files and a piece of a payload.
  std::list<std::weak_ptr<ClaimRenewal>> running_, waiting_;
  uint64_t next_check_ms_ = 0;
};

}  // namespace bellhop
