// HopInputs: decides at a hop's first bytes whether its body is needed, and prepares what is sent in its
// place (docs/internals/decisions.md, "A payload is stored once").
//
//   the hop                     its body              what is sent
//   ends its route              dropped               nothing, unless a caller waits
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
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/copies/hop_input.h"
#include "daemon/proxy/copies/renewals.h"
#include "daemon/proxy/outcome/publish_tracker.h"

namespace bellhop {

inline constexpr const char* direct_reply_error =
    "the direct reply does not fit limits.inflight_bytes: set claim_check.replies";

// Size and hash of the payload of an input with this copy, as far as they are known. `found` is Input::found.
Expected payload_of(const Attempt& original, const Claim* found);

class HopInputs : SessionPart {
 public:
  HopInputs(const SessionPart& session, PublishTracker& tracker, Copies& copies, Renewals& renewals)
      : SessionPart(session), tracker_(tracker), copies_(copies), renewals_(renewals) {}

  // Once for the hop that is arriving on the channel. Null: its body is kept, and it needs nothing of its
  // input.
  std::shared_ptr<HopInput> begin(Channel& channel, bool is_offloaded);
  // PublishJob::running for the publish that is arriving: acknowledgements of its run wait for it.
  std::unique_ptr<InputIndex::Hop> announce(Channel& channel) const;
  // For a hop that bellhop makes for a worker. `sends_input`: it has no reply.
  void begin_own(HopInput& input, const Input& delivery, SharedAttempt original, bool sends_input);
  // Its last byte came.
  void finish(const std::shared_ptr<HopInput>& input);

 private:
  void load(const std::shared_ptr<HopInput>& input, const CopyPlace& copy);
  void keep(HopInput& input, SharedAttempt original);
  void prepare(HopInput& input);
  void renew(HopInput& input, std::string key, ClaimHeaders known);

  PublishTracker& tracker_;
  Copies& copies_;
  Renewals& renewals_;
};

}  // namespace bellhop
