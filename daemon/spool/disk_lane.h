// DiskLane: one virtual host's queue on disk. Sessions append to it, and its forwarder takes from it.
//
// A route's upload queue is a DiskLane too, whose `parent` is its virtual host's. Only the parent appends to
// it, and the uploader takes from it (upload_queue.h).
//
// Any thread may call the public methods and read the counts. The spool's thread updates the counts after
// each transaction.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <map>
#include <mutex>
#include <utility>

#include "daemon/base/quota.h"
#include "daemon/metrics/spool_state.h"
#include "daemon/spool/confirm_pacer.h"
#include "daemon/spool/group_commit.h"
#include "daemon/spool/spool.h"
#include "daemon/spool/spool_clock.h"

namespace bellhop {

inline constexpr const char* too_old_reason = "it is older than spool.max_age";

struct WaitingPublish {
  uint64_t id = 0;
  uint64_t accepted_ms = 0;  // Unix time
  uint64_t age_ms = 0;
  uint64_t bytes = 0;  // as max_bytes counts them
  SpooledPublish publish;
};

class DiskLane final : public SpoolLane {
 public:
  // What all lanes of a spool share.
  struct Shared {
    // Call it whenever `bytes` changes.
    void update_fullness();

    Quota bytes{UINT64_MAX};
    std::atomic<bool> is_nearly_full{false};
    std::atomic<uint64_t> appended{0};
    std::array<std::atomic<uint64_t>, set_aside_names.size()> set_aside_for{};
    std::optional<SpoolClock> clock;
    uint64_t next_id = 1;  // the spool's thread
    std::mutex watcher_mutex;
    std::function<void(DiskLane&)> watcher, upload_watcher;  // under its lock
    std::function<DiskLane&(const std::string& name)> find_lane;
    std::unique_ptr<GroupCommit> disk;  // last: its thread uses the others
  };
  // What a transaction adds to the counts.
  struct Change {
    int64_t waiting = 0, waiting_bytes = 0, set_aside = 0, set_aside_bytes = 0;
    void add(bool is_set_aside, int64_t messages, int64_t bytes) {
      (is_set_aside ? set_aside : waiting) += messages;
      (is_set_aside ? set_aside_bytes : waiting_bytes) += bytes;
    }
  };

  // `its_name` is a virtual host, or an UploadQueueName with a parent.
  DiskLane(Shared& shared, std::string its_name, DiskLane* its_parent);

  bool is_in_use() const override { return ahead() != 0; }
  bool is_nearly_through() const override {
    constexpr uint64_t last_messages = 512;
    const uint64_t left = ahead();
    return left == 0 || (left <= last_messages && is_catching_up_);
  }
  // From the forwarder, several times a second while it is true: only new publishes keep the lane in use.
  void note_catching_up(bool is_catching_up) {
    is_catching_up_ = is_catching_up;
    pacer.turn(is_catching_up, now_ms());
  }
  // How many messages a new one must not overtake.
  uint64_t ahead() const {
    const uint64_t unsent = unsent_;
    return overtaken_revision_ == revision ? unsent - std::min<uint64_t>(unsent, overtaken_) : unsent;
  }
  // From the forwarder: so many of the waiting messages wait for another attempt. That holds only while the
  // lane has this `revision`, because a message that somebody drops may be one of them.
  void note_overtaken(uint64_t messages, uint64_t at_revision) {
    overtaken_ = messages;
    overtaken_revision_ = at_revision;
  }
  void declare_soon() override { notify_watcher(); }
  // Nothing waits, and nothing is set aside, here or in an upload queue. The order of the loads misses no
  // message that changes sides.
  bool is_empty() const {
    return has_only_set_aside() && set_aside_count == 0 && set_aside_uploads_ == 0 && has_only_set_aside();
  }
  bool has_only_set_aside() const { return unsent_ == 0 && waiting_uploads_ == 0 && waiting == 0; }
  void append(std::vector<SpooledPublish> publishes, std::shared_ptr<Executor> executor,
              std::function<void(Result<void>)> done) override;

  // Waits for the disk. The next messages in order: at most `count`, and at most `bytes_max` unless the
  // first alone has more.
  Result<std::vector<WaitingPublish>> read_waiting(uint64_t after_id, size_t count, uint64_t bytes_max);
  // Waits for the disk. The first of these messages, up to about `bytes_max`. One that waits no longer is
  // nothing.
  Result<std::vector<std::optional<WaitingPublish>>> read_these(const std::vector<uint64_t>& ids,
                                                                uint64_t bytes_max);
  // Waits for the disk. Those of `ids` that wait no longer.
  Result<std::vector<uint64_t>> find_gone(std::vector<uint64_t> ids);
  // The broker has confirmed these.
  void remove_forwarded(std::vector<uint64_t> ids);
  void set_aside(uint64_t id, SetAside why, std::string reason);
  // Sets aside up to 1,000 messages that have waited longer. Waits for the disk if there are any. True: it
  // did, and there may be more.
  bool set_aside_older(uint64_t age_ms_max);
  // From the forwarder: why messages do not go on. obstacle() gives that until one does, and is empty
  // otherwise.
  void note_obstacle(std::string reason);
  std::string obstacle() const;
  // The spool's time (spool_clock.h).
  uint64_t now_ms() const { return shared_.clock->now_ms(); }

  const std::string name;          // in the spool's files
  DiskLane* const parent;          // null: it is no upload queue
  const std::string vhost, route;  // `route` only of an upload queue
  std::atomic<uint64_t> waiting_bytes{0};
  // When a message last went on, or the first began to wait; the spool's time.
  std::atomic<uint64_t> progress_ms{0};
  std::atomic<uint64_t> waiting{0}, set_aside_count{0}, forwarded{0};
  std::atomic<uint64_t> discarded{0};          // of the forwarded ones: they reached no queue
  std::atomic<uint64_t> without_queue{0};      // of the waiting ones: Strays::count_without_queue()
  std::atomic<uint64_t> oldest_spooled_ms{0};  // of those that wait; the spool's time
  // Grows when what the forwarder has read ahead is no longer true.
  std::atomic<uint64_t> revision{0};
  ConfirmPacer pacer;

 private:
  friend class DiskSpool;
  friend class SpoolAdmin;
  friend class UploadQueue;
  using Kind = GroupCommit::Kind;

  void notify_watcher();
  void find_oldest_soon();
  // The spool's thread.
  using Placed = std::map<DiskLane*, Change>;  // what an append has put into upload queues
  void put(SpoolFiles& files, const std::vector<SpooledPublish>& publishes, Placed& placed);
  static std::optional<WaitingPublish> read_one(SpoolFiles& files, const LogEntry& entry, uint64_t now_ms);
  void count_appended(const Change& change);
  void find_oldest(SpoolFiles& files);
  void count(const Change& change);
  // Also updates what publishers see: is_in_use() and the room that is left.
  void apply(const Change& change);

  Shared& shared_;
  std::atomic<uint64_t> unsent_{0};  // on their way to the disk, or waiting there
  std::atomic<uint64_t> overtaken_{0}, overtaken_revision_{0};
  std::atomic<bool> is_catching_up_{false};
  std::atomic<uint64_t> waiting_uploads_{0}, set_aside_uploads_{0};  // the messages of its upload queues
  mutable std::mutex obstacle_mutex_;
  std::string obstacle_;      // under that lock
  uint64_t obstacle_ms_ = 0;  // likewise
  // The spool's thread.
  Change total_;
  uint64_t none_waits_to_id_ = 0;
  bool has_upload_queues_ = false;
  bool has_skipped_ = false;  // a message still waits because the disk could not set it aside
};

}  // namespace bellhop
