#include "daemon/depths/depths_json.h"

#include <nlohmann/json.hpp>
#include <set>

#include "config/queue_names.h"
#include "config/queue_plan.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;
using State = QueueDepth::State;

// A holding queue that nobody has declared yet is as good as empty.
Json held_in(const QueueDepth& queue) {
  return queue.state == State::refused ? Json() : Json(queue.messages);
}

Json held_in(const std::vector<QueueDepth>& queues) {
  uint64_t sum = 0;
  for (const QueueDepth& queue : queues) {
    if (queue.state == State::refused) return {};
    sum += queue.messages;
  }
  return sum;
}

const char* state_of(const StepDepths& step) {
  if (step.queue.state != State::counted) return step.queue.state == State::missing ? "no queue" : "unknown";
  if (step.workers == Workers::fine) return "ok";
  return step.workers == Workers::none ? "no worker" : "no consumer";
}

// Writes the parts of one virtual host, and collects what is wrong there.
class DepthsWriter {
 public:
  DepthsWriter(const std::string& vhost, const StepsAtSidecar& at_sidecar, Json& findings)
      : vhost_(vhost), at_sidecar_(at_sidecar), findings_(findings) {}

  Json row(const StepDepths& step, const std::string& pipeline = "") {
    const auto here = at_sidecar_.find(pipeline + "." + step.step);
    const bool is_known = here != at_sidecar_.end();
    const Json lost_workers = is_known ? Json(here->second.lost_workers) : Json();
    if (step.workers != Workers::fine && find(state_of(step), step.queue))
      findings_.back()["lost_workers"] = lost_workers;
    find_held(step.dead);
    find_held(step.parked);
    const bool is_counted = step.queue.state == State::counted;
    Json out = step.step.empty() ? Json{{"vhost", vhost_}} : Json{{"step", step.step}};
    out.update({{"queue", step.queue.name},
                {"state", state_of(step)},
                {"waiting", is_counted ? Json(step.queue.messages) : Json()},
                {"consumers", is_counted ? Json(step.queue.consumers) : Json()},
                {"http_workers", step.http_workers ? Json(*step.http_workers) : Json()},
                {"retrying", held_in(step.waits)},
                {"dead", held_in(step.dead)},
                {"parked", held_in(step.parked)}});
    if (step.step.empty()) return out;
    out["advance"] = config::show_advance(step.advance);
    out["oldest_unsettled_ms"] = is_known ? Json(here->second.oldest_unsettled_ms) : Json();
    out["lost_workers"] = lost_workers;
    return out;
  }

  Json row(const PipelineDepths& pipeline) {
    Json out{{"name", pipeline.name},
             {"vhost", vhost_},
             {"tracked", pipeline.is_tracked},
             {"steps", Json::array()},
             {"undo_steps", Json::array()}};
    for (const StepDepths& step : pipeline.steps) out["steps"].push_back(row(step, pipeline.name));
    for (const StepDepths& step : pipeline.undo_steps) out["undo_steps"].push_back(row(step, pipeline.name));
    if (pipeline.failed) {
      out["failed"] = held_in(*pipeline.failed);
      find("failed", *pipeline.failed);
    }
    return out;
  }

  void find_held(const QueueDepth& queue) {
    find(queue.name.ends_with(config::dead_letter_suffix) ? "dead"
         : queue.name.ends_with(config::parked_suffix)    ? "parked"
                                                          : "removed",
         queue);
  }

 private:
  // False: there is nothing new to say of it.
  bool find(const char* kind, const QueueDepth& queue) {
    if (queue.messages == 0 || !found_.insert(queue.name).second) return false;
    findings_.push_back(
        {{"kind", kind}, {"vhost", vhost_}, {"queue", queue.name}, {"messages", queue.messages}});
    if (queue.is_outside_role) findings_.back()["outside_role"] = true;
    return true;
  }

  const std::string& vhost_;
  const StepsAtSidecar& at_sidecar_;
  Json& findings_;
  std::set<std::string> found_;  // bellhop.parked may stand for several queues
};

}  // namespace

nlohmann::ordered_json depths_json(const std::vector<Depths>& all, const StepsAtSidecar& at_sidecar) {
  Json pipelines = Json::array(), queues = Json::array(), findings = Json::array(), vhosts = Json::array();
  for (const Depths& depths : all) {
    vhosts.push_back(depths.vhost);
    DepthsWriter writer(depths.vhost, at_sidecar, findings);
    for (const PipelineDepths& pipeline : depths.pipelines) pipelines.push_back(writer.row(pipeline));
    for (const StepDepths& queue : depths.named_queues) queues.push_back(writer.row(queue));
    for (const QueueDepth& queue : depths.other_holding_queues) writer.find_held(queue);
  }
  Json out{{"vhosts", vhosts}, {"pipelines", pipelines}, {"queues", queues}, {"findings", findings}};
  for (const Depths& depths : all) {
    if (!depths.missing.empty())
      out["missing"].push_back(Json{{"vhost", depths.vhost}, {"items", depths.missing}});
  }
  return out;
}

}  // namespace bellhop
