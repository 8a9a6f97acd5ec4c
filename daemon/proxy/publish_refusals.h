// PublishRefusals: how bellhop says no to a publish: a nack for exactly its tag, or the channel's close. A
// local client gets the close, which says why. But a hop's channel holds a lease and must stay: there the
// reason for the nack goes through the LocalLink. One thread (the session's).
#pragma once

#include <string>

#include "daemon/proxy/closing.h"
#include "daemon/proxy/publish_tracker.h"

namespace bellhop {

class PublishRefusals {
 public:
  PublishRefusals(const SessionState& state, const Channels& channels, PublishTracker& tracker,
                  Closing& closing)
      : state_(state), channels_(channels), tracker_(tracker), closing_(closing) {}

  // `closes`: the channel, also where confirms could say it with a nack.
  void refuse(Channel& channel, const PublishJob& job, uint16_t code, const std::string& text,
              bool closes = false);

 private:
  const SessionState& state_;
  const Channels& channels_;
  PublishTracker& tracker_;
  Closing& closing_;
};

}  // namespace bellhop
