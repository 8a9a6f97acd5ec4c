// EventBatches: the events of one virtual host, from when they are made until the stream has them
// (stream_writer.h).
//
//     add ─► waiting ─► post ─► sent ─► confirmed: written
//               ▲                 ├───► forbidden: dropped
//               └─────────────────┘ not taken, or the connection ended
//
// A batch is kept until the broker confirms it, so after a lost connection it may be in the stream twice.
// The next post says how many events were dropped, so that readers know of it. It has no socket and no
// thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "config/config.h"
#include "daemon/base/quota.h"

namespace bellhop {

class PrivateChannel;
class TlsContext;

// Its functions are called on any thread.
struct EventOutlet {
  struct Access {
    std::shared_ptr<const config::Config> config;
    std::shared_ptr<const TlsContext> tls;  // null when no URL is an amqps:// URL
  };
  std::function<Access()> access;  // as it is now
  std::function<void(uint64_t events)> written, dropped;
};

class EventBatches {
 public:
  static constexpr size_t batch_bytes = size_t{64} * 1024, sent_max = 16, reserved_batches = 4;

  // What a batch needs to know of the connection that it goes by.
  struct Way {
    PrivateChannel& channel;
    size_t frame_bytes_max;
    std::string undeclared;  // why the stream could not be declared; empty: it is there
    bool is_topology_external = false;
  };

  // `outlet` and `unwritten`, which bounds the batches, outlive it.
  EventBatches(std::string vhost, const EventOutlet& outlet, Quota& unwritten)
      : vhost_(std::move(vhost)), outlet_(outlet), unwritten_(unwritten) {}

  // --- any thread ---
  // True: it is the only event that waits.
  bool add(std::string_view line);
  void drop(uint64_t events, const std::string& reason);
  void drop_waiting(const std::string& reason);
  bool has_waiting() const;
  // Events, or the notice of dropped ones.
  bool has_more() const;

  // --- the writer's thread ---
  // Posts what waits, until `sent_max` batches are unanswered. The channel's answers settle them.
  void post(const Way& way, const std::string& service);
  // The connection has ended, and its channel is gone. What it left unanswered waits again.
  void take_back();
  // Logs why events wait, if any do.
  void report_failure(const std::string& reason) const;
  size_t unanswered() const { return sent_.size(); }
  uint64_t confirmed() const { return confirmed_; }  // batches so far
  // Why this connection's batch was not taken; empty: all were.
  const std::string& refusal() const { return refusal_; }

 private:
  struct Batch {
    std::string lines;
    uint64_t events = 0;
    uint64_t told_drops = 0;  // what its notice counts
    QuotaShare room;
  };

  void settle(uint64_t number, bool is_taken, bool is_forbidden, const std::string& why);

  const std::string vhost_;
  const EventOutlet& outlet_;
  Quota& unwritten_;
  Quota reserve_{reserved_batches * batch_bytes};  // for when a stuck virtual host has filled `unwritten_`

  mutable std::mutex mutex_;
  // Both under the lock.
  std::deque<Batch> waiting_;
  uint64_t untold_drops_ = 0;

  std::map<uint64_t, Batch> sent_;  // by their number
  uint64_t next_number_ = 1, confirmed_ = 0;
  std::string refusal_;
};

}  // namespace bellhop
