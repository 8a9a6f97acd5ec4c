// UploadJobs: publishes that cannot be relayed as their frames come. Their bodies go to a store while they
// arrive, or are collected in memory for a hop. A job is released when its turn comes (publish_pump.h).
//
// One thread (the session's).
#pragma once

#include <memory>
#include <string>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/outcome/nacked_payloads.h"
#include "daemon/proxy/publish/inline_fallbacks.h"
#include "daemon/proxy/settle/hop_inputs.h"

namespace bellhop {

class UploadJobs : SessionPart {
 public:
  UploadJobs(const SessionPart& session, TransferSlots& slots, HopInputs& hop_inputs, NackedPayloads& nacked,
             InlineFallbacks& fallbacks)
      : SessionPart(session),
        slots_(slots),
        hop_inputs_(hop_inputs),
        nacked_(nacked),
        fallbacks_(fallbacks) {}

  // Whether an upload may begin. One that is still arriving is never kept waiting by others that are: only
  // complete ones give their place back by themselves.
  // A client that is gone gets more places, so that the acks at the end of its socket are read.
  bool has_place() const {
    return !slots_.is_full() || slots_.finishing() < (state_.client_gone ? 128U : 1U) ||
           state_.outlives_broker || state_.serves_queue();
  }
  // The publish that is arriving becomes a job at the end of its channel's queue; without a store it is
  // collected in memory. False: there is no memory for it, and nothing was done. `spool_room`: see
  // PublishJob.
  bool begin(Channel& channel, const config::Plan& plan, std::shared_ptr<ClaimStore> store,
             Fallback fallback = Fallback::none, QuotaShare spool_room = {});
  // Right before begin() with a store. Returns which room other uploads have to free first.
  WaitReason find_room(const std::string& store, uint64_t body_bytes, Fallback fallback);
  // The publish that is arriving is refused. A job of the channel's queue, since the refusal comes in its
  // turn. `plan` is null where no route has the name.
  void refuse(Channel& channel, const config::Plan* plan, uint16_t code, std::string text, bool closes);
  // A piece of the body of the job that is arriving.
  void add(const std::shared_ptr<PublishJob>& job, Bytes payload);
  // Its last piece came.
  void finish(const std::shared_ptr<PublishJob>& job);
  // Ends the upload at the front of the channel's queue if the publishes behind it can wait no longer.
  void give_up_if_due(Channel& channel);
  // The arriving publish is for bellhop.retry or bellhop.fail: its header takes its turn, its body is
  // dropped.
  static void push_verdict(Channel& channel);
  // In place of finish(), for the copy of a failure. It is no resend then, and nothing is stored.
  static void drop(PublishJob& job, std::unique_ptr<FailureCopy> copy);

 private:
  static std::shared_ptr<PublishJob> job_of(const PublishAssembly& in);
  static void push(Channel& channel, std::shared_ptr<PublishJob> job);
  void begin_upload(const Channel& channel, PublishJob& job);
  void borrow_or_commit(const std::shared_ptr<PublishJob>& job, const Buffer& fingerprint);
  void commit(const std::shared_ptr<PublishJob>& job, Buffer fingerprint);
  void uploaded(PublishJob& job, Result<Claim> result);

  TransferSlots& slots_;
  HopInputs& hop_inputs_;
  NackedPayloads& nacked_;
  InlineFallbacks& fallbacks_;
  std::unique_ptr<ScratchRoom> found_room_;  // from find_room() to begin()
  std::optional<ScratchRoom::Clock::time_point> lacks_room_since_;
  bool has_logged_wait_ = false;
};

}  // namespace bellhop
