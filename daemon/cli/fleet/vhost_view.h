// One virtual host as RabbitMQ's management API shows it: the input of reach.h and readers.h. Plain values.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "daemon/broker/sidecar_info.h"

namespace bellhop {

struct VhostView {
  struct Binding {
    std::string destination, key;
    bool is_to_queue = true;
  };
  struct Exchange {
    std::string type;
    std::optional<std::string> alternate;
    std::vector<Binding> bindings;
  };
  struct Queue {
    std::optional<std::string> dead_letter_exchange, dead_letter_key;
    bool has_ttl = false;
    uint64_t messages = 0;
    std::optional<size_t> consumer_count;  // the queue's own; nothing: it has no statistics
    std::vector<std::string> consumers;    // the name of each one's connection; empty if unknown
  };
  struct Connection {
    std::string client;  // for a person: user, product and address
    std::optional<SidecarInfo> sidecar;
  };

  std::map<std::string, Exchange> exchanges;
  std::map<std::string, Queue> queues;
  // A name consists of two addresses, so it can repeat where each node has a proxy on loopback.
  std::multimap<std::string, Connection> connections;
  std::set<std::string> policies;
};

}  // namespace bellhop
