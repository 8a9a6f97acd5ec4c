// UploadQueue: the uploader's side of one route's upload queue. The queue has the route's messages with a
// local payload, and the later messages of that route, which must not overtake them.
//
//   append ─► upload queue ─► the payload is uploaded ─► one transaction rewrites the claim, and ─► lane
//                                                        moves the message to the lane's end
//
// So the lane has only ordinary claims, and the messages of other routes pass. Any thread but the spool's;
// every call waits for the disk.
#pragma once

#include <functional>
#include <map>

#include "daemon/spool/disk_lane.h"

namespace bellhop {

class UploadQueue {
 public:
  // Precondition: `lane` has a parent.
  explicit UploadQueue(DiskLane& lane) : lane_(lane) {}

  struct Page {
    std::map<uint64_t, LocalPayload> payloads;  // by the messages' ids
    uint64_t last_id = 0;                       // of the messages that were read; 0: there were none
  };
  Result<Page> read_payloads(uint64_t after_id) const;

  // Runs on the spool's thread. Gives a message its real claim. False: its payload is not uploaded yet.
  using Rewrite = std::function<bool(uint64_t id, SpooledPublish& publish)>;
  struct Moved {
    std::vector<uint64_t> ids;
    bool has_more = false;  // a transaction's limit has ended it
  };
  // Moves the queue's first messages to the lane, up to one that `rewrite` refuses. After an error the disk
  // may have the rewritten messages all the same.
  Result<Moved> move_to_lane(const Rewrite& rewrite) const;

 private:
  DiskLane& lane_;
};

}  // namespace bellhop
