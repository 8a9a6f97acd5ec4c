#include "config/reload_warnings.h"

#include <algorithm>

#include "config/problems.h"
#include "config/queue_plan.h"

namespace bellhop::config {

std::vector<std::string> reload_warnings(const Config& before, const Config& after) {
  std::vector<std::string> warnings;
  for (const Pipeline& pipeline : before.pipelines) {
    const auto now = std::ranges::find(after.pipelines, pipeline.name, &Pipeline::name);
    for (const std::string& step : pipeline.active_steps()) {
      if (!plan_of_step(pipeline, step, before.queues).has_rule) continue;
      if (now == after.pipelines.end()) {
        warnings.push_back(
            "pipeline " + config::quoted(pipeline.name) +
            " was removed, so the messages that are still in it lose its steps' rules: keep it "
            "until its queues are empty; single steps can have `retired: true`");
        break;
      }
      if (now->find_step(step) != nullptr) continue;
      warnings.push_back("step " + config::quoted(step) + " was removed from pipeline " +
                         config::quoted(pipeline.name) +
                         ", so older messages pass it without its rules and cannot be undone: keep it with "
                         "`retired: true` until they have finished");
    }
  }
  return warnings;
}

}  // namespace bellhop::config
