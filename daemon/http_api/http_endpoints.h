// HttpEndpoints: which request is answered by whom. Everything that can be said from a request's head is said
// here, before its body comes: who may ask, what there is, which methods it takes, what may be named.
#pragma once

#include <memory>
#include <string>

#include "daemon/http_api/lease_requests.h"
#include "daemon/http_api/publisher.h"
#include "daemon/http_api/receiver.h"
#include "daemon/http_api/target.h"
#include "daemon/proxy/context/snapshot.h"

namespace bellhop {

class HttpEndpoints {
 public:
  HttpEndpoints(const CurrentSnapshot& current, AmqpPool& pool, Alarms& alarms, BodyScratch& scratch,
                HttpWorkers& workers, HttpMeter& meter)
      : current_(current),
        meter_(meter),
        workers_(workers),
        publisher_(pool, alarms, scratch),
        leases_(alarms),
        receiver_(pool, alarms, scratch, leases_, workers),
        lease_requests_(alarms, scratch, leases_) {}

  // The door's thread. Answers the call, or gives it its work.
  void handle(Call& call);
  // Publishes and receives get 503, and leases have so long to be settled. Again is harmless.
  void drain(uint64_t within_ms);
  size_t lease_count() const { return leases_.size(); }
  size_t receives_waiting() const { return receiver_.waiting(); }

 private:
  const config::Config& config();
  void publish(Call& call, const Target& target, PublishTarget to);
  void receive(Call& call, const Target& target, const std::string& queue);
  void note_stall(Call& call, const Target& target, const std::string& queue);
  void about_lease(Call& call, const Target& target);
  // Tells the lease's message whether its channel is kept. Returns that message if a consumer is too.
  const HeldMessage* keep_channel(const Call& call, const std::string& id);

  const CurrentSnapshot& current_;
  HttpMeter& meter_;
  HttpWorkers& workers_;
  Publisher publisher_;
  Leases leases_;
  Receiver receiver_;
  LeaseRequests lease_requests_;
  std::shared_ptr<const Snapshot> snapshot_;
  uint64_t small_bytes_max_ = 0;  // of that snapshot
  bool is_draining_ = false;
};

}  // namespace bellhop
