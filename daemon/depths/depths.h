// Depths: what waits at the broker for each step, as passive declarations tell it. They count the messages
// that are ready, not those that a worker holds.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "config/config.h"
#include "daemon/base/http_workers.h"
#include "daemon/broker/broker_client.h"
#include "proto/result.h"

namespace bellhop {

struct QueueDepth {
  enum class State : uint8_t { counted, missing, refused };
  std::string name;
  State state = State::missing;
  uint32_t messages = 0, consumers = 0;
  bool is_outside_role = false;  // the permissions of the file's `role` do not let its user read it
};

// Whether anybody takes a step's messages (worker_watch.h).
enum class Workers : uint8_t { fine, no_consumer, none };

// A step, or a queue that `queues` names.
struct StepDepths {
  std::string step;  // empty: it is no step
  QueueDepth queue, dead, parked;
  std::vector<QueueDepth> waits;
  Workers workers = Workers::fine;
  config::Advance advance = config::Advance::publish;
  std::optional<uint64_t> http_workers = {};  // at one sidecar; nothing: none was asked
};

struct PipelineDepths {
  std::string name;
  bool is_tracked = false;
  std::vector<StepDepths> steps, undo_steps;
  std::optional<QueueDepth> failed;
};

// Of one virtual host.
struct Depths {
  std::string vhost;
  std::vector<PipelineDepths> pipelines;
  std::vector<StepDepths> named_queues;
  std::vector<QueueDepth> other_holding_queues;
  std::vector<std::string> missing = {};  // of an external topology, as in `queue shop.pick`
};

// False: ask_depths() would ask nothing without `holding_queues`.
bool names_queues(const config::Config& config);

// Waits. Asks for each queue once. `holding_queues`: dead-letter and parked queues besides those of the
// configuration, and the queues of removed steps and delays. Error: the connection is lost.
Result<Depths> ask_depths(BrokerClient& connection, const config::Config& config,
                          const std::vector<std::string>& holding_queues = {});

// Sets `http_workers` of each step and named queue.
void add_http_workers(std::vector<Depths>& all, const HttpWorkers::Counts& counts);

}  // namespace bellhop
