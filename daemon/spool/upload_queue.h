// UploadQueue: one route's upload queue, as the uploader sees it. The queue has the route's messages with a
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

#include "daemon/spool/backlog.h"

namespace bellhop {

class UploadQueue : public Backlog {
 public:
  UploadQueue(std::string its_name, std::string its_vhost, std::string its_route, Backlog* parent)
      : Backlog(std::move(its_vhost), parent), name(std::move(its_name)), route(std::move(its_route)) {}

  struct Page {
    std::map<uint64_t, LocalPayload> payloads;  // by the messages' ids
    uint64_t last_id = 0;                       // of the messages that were read; 0: there were none
  };
  virtual Result<Page> read_payloads(uint64_t after_id) = 0;

  // Runs on the spool's thread. Gives a message its real claim. False: its payload is not uploaded yet.
  using Rewrite = std::function<bool(uint64_t id, SpooledPublish& publish)>;
  struct Moved {
    std::vector<uint64_t> ids;
    bool has_more = false;  // a transaction's limit has ended it
  };
  // Moves the queue's first messages to the lane, up to one that `rewrite` refuses. After an error the disk
  // may have the rewritten messages all the same.
  virtual Result<Moved> move_to_lane(const Rewrite& rewrite) = 0;

  const std::string name;  // unique in its spool
  const std::string route;
};

}  // namespace bellhop
