// Backlog: a lane as its forwarder sees it, which takes the messages out in the order of their ids. The
// sessions see the same lane as a SpoolLane (spool.h). disk/ implements these interfaces, and the stories
// have a lane in memory.
//
// Any thread but the spool's. A change is done later, but before any read that follows it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/metrics/spool_state.h"
#include "daemon/spool/lane_counts.h"
#include "daemon/spool/spool.h"

namespace bellhop {

inline constexpr const char* too_old_reason = "it is older than spool.max_age";

struct WaitingPublish {
  uint64_t id = 0;
  uint64_t accepted_ms = 0;  // Unix time
  uint64_t age_ms = 0;
  uint64_t bytes = 0;  // as max_bytes counts them
  SpooledPublish publish;
};

class Backlog {
 public:
  // `parent` is null, except for an upload queue or the guests' lane.
  Backlog(std::string its_vhost, Backlog* parent)
      : vhost(std::move(its_vhost)), counts(parent != nullptr ? &parent->counts : nullptr) {}
  virtual ~Backlog() = default;

  // Waits for the disk. The next messages in order: at most `count`, and at most `bytes_max` unless the
  // first alone has more.
  virtual Result<std::vector<WaitingPublish>> read_waiting(uint64_t after_id, size_t count,
                                                           uint64_t bytes_max) = 0;
  // Waits for the disk. The first of these messages, up to about `bytes_max`. One that waits no longer is
  // nothing.
  virtual Result<std::vector<std::optional<WaitingPublish>>> read_these(const std::vector<uint64_t>& ids,
                                                                        uint64_t bytes_max) = 0;
  // Waits for the disk. Those of `ids` that wait no longer.
  virtual Result<std::vector<uint64_t>> find_gone(std::vector<uint64_t> ids) = 0;
  // The broker has confirmed these.
  virtual void remove_forwarded(std::vector<uint64_t> ids) = 0;
  // If the disk fails, the message still waits, and the revision grows with the next append at the latest.
  virtual void set_aside(uint64_t id, SetAside why, std::string reason) = 0;
  // Sets aside up to 1,000 messages that have waited longer. Waits for the disk if there are any. True: it
  // did, and there may be more.
  virtual bool set_aside_older(uint64_t age_ms_max) = 0;
  // The spool's time (disk/spool_clock.h).
  virtual uint64_t now_ms() const = 0;

  // It is the guests' lane (proxy/offline/standby_publishes.h).
  virtual bool is_for_guests() const { return false; }

  void note_obstacle(std::string reason) { counts.note_obstacle(std::move(reason), now_ms()); }

  const std::string vhost;
  LaneCounts counts;
};

class UploadQueue;

// All lanes of a spool. A watcher is called for each lane that has work for it: now, and whenever more comes.
// It must not wait for the disk. After an empty watcher has replaced it, no call is under way.
class Backlogs {
 public:
  virtual ~Backlogs() = default;
  virtual void watch(std::function<void(Backlog&)> watcher) = 0;
  virtual void watch_uploads(std::function<void(UploadQueue&)> watcher) = 0;
};

}  // namespace bellhop
