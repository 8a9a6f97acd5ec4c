// What the traits of a story of an ending have decided, and the times at which its end has happened.
#pragma once

#include <cstdint>
#include <string_view>

namespace bellhop::test::model::ending {

inline constexpr uint64_t never = UINT64_MAX;

// The consumer takes *jobs* from a step with acks. It takes a *feed*, and the *replies* to its handler's
// calls, with no_ack. Each consumer has its queue's name as its tag.
inline constexpr std::string_view job_queue = "p.one", feed_queue = "mail.feed", reply_queue = "mail.replies";

struct Plan {
  enum class Replies : uint8_t { none, direct, temporary_queue };

  bool takes_jobs = false;
  uint16_t feed_channel = 0;  // 0: it takes no feed. All else is on channel 1.
  bool is_feed_temporary = false;
  Replies replies = Replies::none;
  bool hangs = false;    // at its first job
  uint64_t read_ms = 0;  // its pause after each delivery
  uint64_t link_ms = 1;  // between its session and the broker, each way
};

struct Times {
  uint64_t timed_out_ms = never;    // bellhop has decided to close the channel or the connection
  uint64_t told_ms = never;         // the consumer has heard bellhop's connection.close
  uint64_t close_asked_ms = never;  // by the consumer
  uint64_t cancel_asked_ms = never, cancel_ok_ms = never;  // of its feed
  uint64_t close_ok_ms = never;
  uint64_t publish_ms = never;           // the latest of its publishes that the broker has read
  uint64_t blocking_publish_ms = never;  // its first publish that the broker has met in an alarm
};

}  // namespace bellhop::test::model::ending
