// HungWorkers: looks at each consumer's oldest unsettled delivery, at least once a second. It shows the age
// of a step's oldest in the meter, and fails one that has been the oldest for its queue's `timeout`. Looking,
// instead of a timer for each delivery, keeps acknowledgements cheap. A channel's gets count as one consumer.
// It then closes the channel or the connection. After a channel, `status` misses its consumer until the
// connection has one for that queue again, or ends.
// The turns that it asks for also end the waits of OneAtATime.
//
// One thread (the session's).
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "daemon/metrics/waits.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/settle/replacement_queue.h"

namespace bellhop {

class HungWorkers : SessionPart {
 public:
  HungWorkers(const SessionPart& session, ReplacementQueue& replacements, Closing& closing)
      : SessionPart(session), replacements_(replacements), closing_(closing) {}

  // Once a turn.
  void pump();

 private:
  struct Oldest {
    uint64_t tag = 0, since_ms = 0;
  };
  struct Missed {
    Missed(const std::string& queue, size_t count) : wait(queue, Wait::For::consumer), channel_count(count) {
      wait.begin();
    }
    Wait wait;
    size_t channel_count;  // that consumed the queue before the close
  };
  using OldestOfConsumers = std::map<std::pair<uint64_t, uint32_t>, Oldest>;  // by generation and serial

  void check_channel(Channel& channel, const OldestOfConsumers& before);
  void close(Channel& channel, const config::QueuePlan& plan, bool has_consumer);
  void close_connection_when_settled();
  size_t channels_consuming(const std::string& queue) const;
  void show_age(const Input& input);

  ReplacementQueue& replacements_;
  Closing& closing_;
  OldestOfConsumers oldest_;
  std::vector<Counter*> shown_;  // the ages that are not 0
  uint64_t due_ms_ = 0, pumped_ms_ = 0;
  std::map<std::string, Missed> missed_;  // by queue
  std::string close_text_;                // not empty: the connection is about to be closed
  uint64_t close_until_ms_ = 0;
};

}  // namespace bellhop
