// Where a message out of a parked or dead-letter queue goes back to (docs/wire-format.md, "Replayed
// message"). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "config/routing_table.h"
#include "daemon/pipeline/next_stop.h"
#include "proto/result.h"

namespace bellhop {

// The queue's name without `.parked` or `.dlq`; empty when it has neither, or nobody can say whose it was
// (bellhop.parked).
std::string_view queue_beside(std::string_view queue);

struct ReturnAddress {
  // name:        `queue` is what the name of the parked or dead-letter queue says
  // death:       x-death says that its consumer failed on the message
  // stale_death: x-death names it, but the message may only have passed through it earlier, as through a TTL
  //              queue. It counts only if that queue's dead letters come here
  // slip:        only `stop` is known
  enum class Evidence { name, death, stale_death, slip };
  Evidence evidence = Evidence::name;
  std::string queue;                // the one that failed
  std::optional<Destination> stop;  // where its slip stands, if this configuration may send there
};

// Of a message that was read from `queue`. An error: nothing says where it came from.
//
// A death is a *failure* if its reason is a rejection or the delivery limit. Deaths in `queue` itself are
// ignored. The first rule that applies gives the origin:
//
// 1. The name. A message in q.parked or q.dlq goes to q if it has x-acemq-error, or has no deaths, or has
//    died in q and its last death was no failure elsewhere. If q does not exist, rule 4 applies.
// 2. A failure. The message goes to the queue of its last death, if that was a failure. This does not apply
//    with x-acemq-error or in bellhop.parked, where the death is older than the latest failure, nor to a
//    message in q.parked or q.dlq that has also died in q.
// 3. Any other last death. The message may only have passed through that queue, as through a delay queue. So
//    it goes there only if that queue's dead-letter arguments brought it to `queue`.
// 4. The slip, if the configuration allows its destination. After rule 3 has failed, only a pipeline's slip
//    counts, and not if the last death was in another queue that is bound to the step, such as an audit
//    queue. The message goes to the slip's exchange if the slip is an itinerary, or if the message has no
//    deaths and was in no .parked or .dlq queue.
Result<ReturnAddress> return_address(Bytes header_fields, std::string_view queue,
                                     const config::RoutingTable& routing);

// The routing key with which a message that was read from `queue` once reached `origin`, if it still says so.
std::optional<std::string> original_routing_key(Bytes header_fields, std::string_view queue,
                                                std::string_view origin);

}  // namespace bellhop
