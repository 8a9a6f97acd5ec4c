// The methods of the classes exchange and queue, in a form that can be compared and repeated. The spool uses
// it to remember what a client declared.
#pragma once

#include <optional>
#include <string>

#include "proto/bytes.h"

namespace bellhop::proto {

struct TopologyMethod {
  uint32_t number = 0;
  std::string name;    // the queue or exchange; of a binding, its destination
  std::string source;  // a binding's exchange
  std::string key;     // a binding's routing key, an exchange's type
  Buffer arguments;    // the table's fields, sorted: Go writes a map in a new order each time
  bool passive = false, exclusive = false, nowait = false;
  Buffer payload;  // the method with sorted arguments and without no-wait: equal for equal methods

  // A declare or a bind. The others delete, unbind or purge.
  bool is_declaration() const;
  bool is_about_queue() const;
  // After this method, what `declaration` made is gone.
  bool undoes(const TopologyMethod& declaration) const;
  // The number of its -ok.
  uint32_t reply() const;
};

// Nothing: `payload` is another method, or malformed.
std::optional<TopologyMethod> decode_topology_method(Bytes payload);
// The -ok of a declaration. A queue has 0 messages and 0 consumers in it.
void put_declaration_ok(Buffer& out, uint16_t channel, const TopologyMethod& declaration);

}  // namespace bellhop::proto
