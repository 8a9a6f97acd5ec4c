#include "daemon/depths/depths.h"

#include <map>
#include <set>

#include "config/queue_names.h"
#include "config/queue_plan.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/pipeline/park.h"
#include "daemon/topology/at_broker.h"
#include "daemon/topology/permissions.h"

namespace bellhop {

namespace {

class DepthSurvey {
 public:
  DepthSurvey(BrokerClient& connection, const config::Config& config)
      : connection_(connection),
        is_askable_(askable_names(connection, config)),
        role_(config.role ? std::optional(permissions_of(config)) : std::nullopt) {}

  QueueDepth ask(const std::string& queue) {
    const auto [found, is_new] = answers_.try_emplace(queue, QueueDepth{queue});
    QueueDepth& depth = found->second;
    if (!is_new || loss_) return depth;
    using Kind = BrokerClient::Answer::Kind;
    const auto answer = is_askable_(queue) ? connection_.declare_passive(queue_named(queue))
                                           : BrokerClient::Answer{Kind::refused};
    if (answer.kind == Kind::lost) {
      loss_ = answer.text;
    } else if (answer.kind == Kind::done) {
      depth = {queue, QueueDepth::State::counted, answer.messages, answer.consumers,
               role_ && !role_->read.contains(queue)};
    } else if (!says_no_queue(answer.text)) {
      depth.state = QueueDepth::State::refused;
    }
    return depth;
  }

  StepDepths ask(const config::QueuePlan& plan) {
    StepDepths step{plan.step,
                    ask(plan.queue),
                    ask(config::dead_letter_queue_of(plan.queue)),
                    ask(parked_queue_of(plan.queue, false)),
                    {}};
    step.advance = plan.advance;
    for (const uint32_t delay_ms : std::set(plan.retry_ms.begin(), plan.retry_ms.end()))
      step.waits.push_back(ask(config::wait_queue_of(plan.queue, delay_ms)));
    return step;
  }

  bool has_asked(const std::string& queue) const { return answers_.contains(queue); }
  const std::optional<std::string>& loss() const { return loss_; }

 private:
  BrokerClient& connection_;
  const std::function<bool(const std::string&)> is_askable_;
  const std::optional<Permissions> role_;
  std::map<std::string, QueueDepth> answers_;
  std::optional<std::string> loss_;
};

}  // namespace

bool names_queues(const config::Config& config) {
  return !config.pipelines.empty() || !config::plans_of_named_queues(config).empty();
}

Result<Depths> ask_depths(BrokerClient& connection, const config::Config& config,
                          const std::vector<std::string>& holding_queues) {
  DepthSurvey survey(connection, config);
  Depths depths;
  depths.vhost = connection.vhost();
  for (const config::Pipeline& pipeline : config.pipelines) {
    PipelineDepths& found = depths.pipelines.emplace_back();
    found.name = pipeline.name;
    found.is_tracked = pipeline.track;
    for (const std::string& step : pipeline.steps)
      found.steps.push_back(survey.ask(config::plan_of_step(pipeline, step, config.queues)));
    // In the order in which they run.
    for (auto step = pipeline.undo_steps.rbegin(); step != pipeline.undo_steps.rend(); ++step)
      found.undo_steps.push_back(survey.ask(config::plan_of_step(pipeline, *step, config.queues)));
    if (pipeline.has_undo()) found.failed = survey.ask(config::failed_queue_of(pipeline.name));
  }
  for (const config::QueuePlan& plan : config::plans_of_named_queues(config)) {
    if (plan.step.empty()) depths.named_queues.push_back(survey.ask(plan));
  }
  for (const std::string& queue : std::set(holding_queues.begin(), holding_queues.end())) {
    if (!survey.has_asked(queue)) depths.other_holding_queues.push_back(survey.ask(queue));
  }
  if (survey.loss()) return Error{*survey.loss()};
  return depths;
}

void add_http_workers(std::vector<Depths>& all, const HttpWorkers::Counts& counts) {
  for (Depths& depths : all) {
    const auto add = [&](std::vector<StepDepths>& steps) {
      for (StepDepths& step : steps) {
        const auto found = counts.find({depths.vhost, step.queue.name});
        step.http_workers = found == counts.end() ? 0 : found->second;
      }
    };
    for (PipelineDepths& pipeline : depths.pipelines) {
      add(pipeline.steps);
      add(pipeline.undo_steps);
    }
    add(depths.named_queues);
  }
}

}  // namespace bellhop
