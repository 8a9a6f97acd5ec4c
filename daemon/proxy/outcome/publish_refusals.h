// PublishRefusals: how bellhop says no to a publish: a nack for exactly its tag, or the channel's close. A
// local client gets the close, which says why. But a hop's channel holds a lease and must stay: there the
// reason for the nack goes through the LocalLink. One thread (the session's).
#pragma once

#include <string>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/outcome/publish_tracker.h"

namespace bellhop {

class PublishRefusals : SessionPart {
 public:
  PublishRefusals(const SessionPart& session, PublishTracker& tracker, Closing& closing)
      : SessionPart(session), tracker_(tracker), closing_(closing) {}

  // `closes`: the channel, also where confirms could say it with a nack.
  void refuse(Channel& channel, const PublishJob& job, uint16_t code, const std::string& text,
              bool closes = false);
  // With the job's own refusal, which it must have.
  void refuse(Channel& channel, const PublishJob& job) {
    refuse(channel, job, job.refusal->code, job.refusal->text, job.refusal->closes);
  }

 private:
  PublishTracker& tracker_;
  Closing& closing_;
};

}  // namespace bellhop
