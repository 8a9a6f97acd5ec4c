// SpoolAdmin: lists, retries and drops spooled messages for `bellhop spool`. Any thread but the spool's;
// every call waits for the disk.
#pragma once

#include "daemon/spool/disk/disk_spool.h"

namespace bellhop {

// One message without its body.
struct SpoolEntry {
  uint64_t id = 0;  // grows with the order in which they came
  std::string vhost, exchange, routing_key, message_id;
  uint64_t body_bytes = 0;
  uint64_t payload_bytes = 0;  // of a claim, what is in the store
  uint64_t accepted_ms = 0;    // when it was taken, in Unix time
  uint64_t age_ms = 0;         // what it has waited, whatever the clock has done since
  bool is_set_aside = false;
  std::string reason;             // why it was set aside
  std::string upload_route = {};  // not empty: it is in this route's upload queue
  std::string local_store = {};   // not empty: its payload is local, and is due for this store
  bool is_damaged = false;        // known once it is set aside for that reason, or has been read whole
  std::string refusal = {};       // why it still waits, if the running forwarder knows (app/spool_requests.h)
};

// Which messages. What is left out does not matter.
struct SpoolSelection {
  std::optional<uint64_t> id;
  std::optional<std::string> vhost;
  std::optional<bool> is_set_aside;
};

class SpoolAdmin {
 public:
  explicit SpoolAdmin(DiskSpool& spool) : spool_(spool), disk_(*spool.shared_.disk) {}

  // From a content header's payload and the size of the body.
  using PayloadSize = uint64_t (*)(Bytes header, uint64_t body_bytes);
  // A page: at most `count` (up to 1,000) of those with an id above `after_id`, by id.
  Result<std::vector<SpoolEntry>> list(const SpoolSelection& which, uint64_t after_id, size_t count,
                                       PayloadSize payload_size = nullptr);
  // One message whole. Nothing: there is none with that id.
  Result<std::optional<StoredMessage>> message(uint64_t id);
  // Set-aside messages wait again, behind all others and with new ids. Gives how many. Those that
  // were set aside as damaged and still are stay, and are counted in `damaged`.
  Result<uint64_t> retry(const SpoolSelection& which, uint64_t* damaged = nullptr);
  // Removes them for good, with their local payloads. Gives how many.
  Result<uint64_t> drop(const SpoolSelection& which);

 private:
  using Kind = GroupCommit::Kind;
  using Change = DiskLane::Change;
  // Nothing: the message stays as it is.
  using Work = std::function<std::optional<Change>(SpoolFiles&, const LogEntry&)>;

  std::vector<LogEntry> entries(SpoolFiles& files, const SpoolSelection& which, uint64_t after_id,
                                size_t count) const;
  // Calls `work` for each selected message, in one transaction per page. Gives how many it has changed.
  Result<uint64_t> change_all(Kind kind, const SpoolSelection& which, const Work& work);

  DiskSpool& spool_;
  GroupCommit& disk_;
};

}  // namespace bellhop
