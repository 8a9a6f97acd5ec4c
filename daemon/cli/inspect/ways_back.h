// How a replayed message reaches the queue that failed, and no other, under its original routing key:
//
//     publish, original key ──► fanout bellhop.return.Q ──► queue Q
//
// The default exchange would replace the key by Q's name, and Q's dead-letter exchange may have no binding
// for that. It serves where the key is that name anyway, and for a user who may not use a return exchange.
#pragma once

#include <map>
#include <ostream>
#include <string>

#include "daemon/broker/existing.h"
#include "daemon/cli/inspect/destinations.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/replay.h"
#include "daemon/cli/inspect/replay_words.h"
#include "daemon/pipeline/return_address.h"

namespace bellhop {

struct WayBack {
  Destination to;   // for the report. Without an exchange it is a queue
  Destination via;  // what the message is published to
  bool by_return_exchange = false;
  bool keeps_cc_aside = false;  // CC and BCC would send copies to other queues
};

class WaysBack {
 public:
  // All must outlive it. Warnings go to `err`.
  WaysBack(BrokerClient& connection, Destinations& destinations, const config::RoutingTable& routing,
           const ReplayOptions& options, std::ostream& err)
      : connection_(connection),
        destinations_(destinations),
        routing_(routing),
        options_(options),
        err_(err) {}

  // To `target`, else to where the message came from. Declares the return exchange, except in a dry run. The
  // error says why the message must stay. Waits.
  Result<WayBack> find(const MessageView& message, const std::optional<ReplayTarget>& target);
  // To a step of a configured pipeline, whatever the message says.
  Result<WayBack> to_step(const std::string& pipeline, const std::string& step) {
    return directly(step_destination(*routing_.pipeline(pipeline), step), true);
  }
  // The broker refused the queue's return exchange: find() gives another way from now on. Warns.
  void give_up_return_exchange(const std::string& queue, const std::string& why);

 private:
  Result<WayBack> to_target(const MessageView& message, const ReplayTarget& target);
  Result<WayBack> to_origin(const MessageView& message, const std::string& queue,
                            std::optional<Destination> stop);
  Result<WayBack> directly(Destination to, bool keeps_cc_aside);
  // `replay --from` may put a message into the queue from which it was saved. Any other replay would loop.
  bool is_saved_from(const std::string& queue) const {
    return options_.from && !queue.empty() && queue == options_.queue;
  }
  bool has_return_exchange(const std::string& queue);
  bool is_dead_letter_of(const MessageView& message, const std::string& queue);

  BrokerClient& connection_;
  Destinations& destinations_;
  const config::RoutingTable& routing_;
  const ReplayOptions& options_;
  std::ostream& err_;
  std::map<std::string, bool> return_exchanges_;  // by queue: whether it can be used
  std::map<std::string, QueueKind> kinds_;        // by queue
};

}  // namespace bellhop
