// Everything that a configuration needs at a broker, gathered from the functions that declare it
// (broker/declarations.h). Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "config/queue_plan.h"
#include "daemon/broker/declarations.h"
#include "daemon/broker/policies.h"

namespace bellhop {

struct Topology {
  std::vector<Declaration> items;             // exchanges, queues and bindings, each sorted by name
  std::vector<Policy> policies;               // sorted by name
  std::set<std::string> foreign_queues;       // they must exist already
  std::vector<std::string> unresolved_rules;  // wildcard matches that fit no queue of the role

  // The item of this kind and name, whatever its arguments. Null: there is none.
  const Declaration* find(const Declaration& like) const;
  // Adds another file's. A policy of both covers the queues of both. An item with other arguments stays as it
  // is, as in a second import, and is returned as its text().
  std::vector<std::string> merge(const Topology& other);
};

// It covers every pipeline, whatever its `declare`. A role adds its queues, and takes nothing away.
Topology topology_of(const config::Config& config);

// The queues of `role.serves`. Without a role, all that the file names.
std::vector<config::QueuePlan> served_queues(const config::Config& config);
// Where its failed messages end: first its parked queue, and with a rule or a step its dead-letter queue.
std::vector<std::string> kept_queues_of(const config::QueuePlan& plan);

}  // namespace bellhop
