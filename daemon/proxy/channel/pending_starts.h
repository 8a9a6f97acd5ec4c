// PendingStarts: the starts of tracked runs on one channel, until the broker has said what became of them.
//
//   with confirms     recorded at the ack; forgotten at a nack or a return
//   in a transaction  recorded at the commit-ok; forgotten at a return or the rollback-ok
//   with neither      recorded at once, as unconfirmed; a return adds a failure
//
// What the spool confirms is recorded by its forwarder, when the broker has it. One thread (the session's).
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string_view>

#include "daemon/base/quota.h"
#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/context/session_state.h"
#include "proto/run_event.h"

namespace bellhop {

struct TrackedStart {
  proto::RunEvent event;
};

// For a publish as it is sent. Null: it starts no tracked run.
std::shared_ptr<TrackedStart> tracked_start_of(const Snapshot& snapshot, std::string_view exchange,
                                               std::string_view routing_key, Bytes header_payload,
                                               uint64_t size_bytes);

class PendingStarts {
 public:
  explicit PendingStarts(const SessionState& state) : state_(state) {}

  // The start is the channel's newest publish.
  static void add(const SessionState& state, Channel& channel, TrackedStart start);
  // The answer that the client gets.
  void settle(uint64_t client_tag, bool multiple, bool is_taken);
  void end_transaction(uint32_t number, bool is_committed);
  // No queue took the message with this header, which came back from that exchange.
  void on_return(const Channel& channel, const proto::Return& returned, Bytes header_payload);
  // The client has closed in order, without waiting for its confirms.
  void record_as_unconfirmed();

 private:
  struct Entry {
    uint64_t key = 0;                     // the client's tag, or the transaction's number; rising
    std::unique_ptr<TrackedStart> start;  // null: settled
    QuotaShare room;
  };
  void settle(Entry& entry, bool is_taken);

  const SessionState& state_;
  std::deque<Entry> entries_;
};

}  // namespace bellhop
