// Renewals: runs a session's claim renewals (claim_renewal.h), a bounded number at a time, and notices a
// store that hangs. One thread (the session's).
#pragma once

#include <list>
#include <memory>
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/copies/claim_renewal.h"

namespace bellhop {

class Renewals : SessionPart {
 public:
  explicit Renewals(const SessionPart& session) : SessionPart(session) {}

  // Puts the renewal into `owner`, which `done` must reset. `done` is called at once if no store is needed.
  void begin(std::shared_ptr<ClaimRenewal>& owner, std::shared_ptr<const Snapshot> snapshot, std::string key,
             ClaimHeaders known, std::shared_ptr<ClaimStore> target, ClaimRenewal::Done done,
             Buffer* payload = nullptr);
  // Starts those that waited for others to end, and gives up those whose store hangs. Once a turn.
  // True: it did either.
  bool pump();
  // The store that the oldest one waits for. Null: none runs.
  const ClaimStore* busy_store() const;

 private:
  bool check_silence();

  // Those that need a store: each running one may hold files and a piece of a payload.
  std::list<std::weak_ptr<ClaimRenewal>> running_, waiting_;
  uint64_t next_check_ms_ = 0;
};

}  // namespace bellhop
