// Publishes messages as they are, mandatory, and waits until the broker has said of each what became of it.
// For a thread that may wait.
#pragma once

#include <string>
#include <vector>

#include "daemon/broker/broker_client.h"

namespace bellhop {

struct Outgoing {
  std::string exchange, routing_key;
  Bytes header;  // the content header's payload, with the body's size
  Bytes body;
};

struct Outcome {
  // returned: no queue took it. nacked: the broker failed. refused: it closed the channel for it. unknown: it
  // may be there or not.
  enum class Fate { confirmed, returned, nacked, refused, unknown };
  Fate fate = Fate::unknown;
  std::string why;    // in the broker's words
  uint16_t code = 0;  // of the channel's close
};

class ConfirmedPublisher {
 public:
  // `connection` must outlive it.
  explicit ConfirmedPublisher(BrokerClient& connection) : connection_(&connection) {}

  // An outcome for each, in their order. A channel that the broker closes for one message is opened again; of
  // several that were under way then none is known for sure, so what may be refused goes alone. An error: the
  // connection is gone, and with it what is known of them all.
  Result<std::vector<Outcome>> publish(const std::vector<Outgoing>& messages);

 private:
  Result<void> open();
  Result<void> send(const Outgoing& message);

  BrokerClient* connection_;
  bool is_open_ = false;
  uint64_t published_ = 0;  // on this channel: the sequence number of the last one
};

}  // namespace bellhop
