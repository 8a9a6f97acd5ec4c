// InlineFallbacks: claim_check.inline_fallback (docs/stores.md, "Publishing while the store is down"). An
// upload that may fall back has a *spare* copy of its body, in memory or beyond a quota in a scratch file.
//
//   uploading ─┬─ stored ─► the spare is dropped
//              └─ failed, silent, or its store is bypassed ─► whole, and first in its channel ─► job.body
//
// From there the job is like one below the threshold. The first failure makes all sessions *bypass* the
// store, until an upload succeeds (app/store_probes.h).
//
// One thread (the session's).
#pragma once

#include <list>
#include <memory>
#include <string>

#include "daemon/proxy/session_part.h"
#include "daemon/wire/outbox.h"

namespace bellhop {

struct SpareBody {
  std::weak_ptr<PublishJob> job;
  uint16_t channel = 0;
  uint64_t size_bytes = 0, received_bytes = 0;
  Buffer bytes;
  QuotaShare room;                            // for `bytes`, until they have left the broker's outbox
  std::unique_ptr<KeptBody> scratch;          // null: it had room from the beginning
  MemoryLease unwritten;                      // of `scratch`
  uint64_t progress = 0, progress_at_ms = 0;  // of its upload
  bool is_handed_over = false;

  void add(Bytes piece);
};

class InlineFallbacks : SessionPart {
 public:
  InlineFallbacks(const SessionPart& session, const Outbox& broker_outbox)
      : SessionPart(session), broker_outbox_(broker_outbox) {}

  // Whether the arriving publish, which `rule` offloads, may travel through the broker instead.
  bool allows(const config::ClaimCheck& rule, const PublishAssembly& in, proto::Framing framing) const;
  bool is_bypassed(const std::string& store) const;
  // Counts a body that goes to the broker in place of this store.
  void count(const std::string& store) const { meter_of(store).fell_back(); }
  // Gives the job of the channel's arriving publish its spare.
  void keep_spare(const Channel& channel, const std::shared_ptr<PublishJob>& job);
  // Ends a failed upload if the job can go on with its spare, and returns whether it can.
  bool take_over(PublishJob& job, const std::string& reason);
  // Returns whether a job has become done.
  bool pump();

 private:
  StoreMeter& meter_of(const std::string& store) const;
  bool fits_broker(uint64_t body_bytes, size_t header_bytes) const;
  std::string obstacle_of(const PublishJob& job) const;
  void watch_upload(PublishJob& job);
  bool load(SpareBody& spare);
  bool complete(PublishJob& job);

  const Outbox& broker_outbox_;
  std::list<std::shared_ptr<SpareBody>> spares_;
  std::weak_ptr<Reply> last_reply_;  // that fell back
  uint64_t next_watch_ms_ = 0;
};

}  // namespace bellhop
