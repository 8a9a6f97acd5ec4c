// role: the pipelines that this service starts, and the queues that it consumes.
#include "config/load_sections.h"
#include "config/names.h"
#include "config/topic.h"

namespace bellhop::config {

void load_role(Section& root, Config& config) {
  const auto value = root.find("role");
  if (!value) return;
  Section section(*value);
  if (!section.ok()) return;
  const auto items_of = [&section](const char* key, const char* of) {
    section.allow_empty(key);
    const auto list = section.find(key);
    return (list ? list->sequence(of) : std::nullopt).value_or(std::vector<Value>{});
  };
  std::vector<std::string> pipelines;
  for (const Pipeline& pipeline : config.pipelines) pipelines.push_back(pipeline.name);
  Role& role = config.role.emplace();
  for (const Value& item : items_of("starts", "pipelines")) {
    const auto name = item.text();
    if (!name) continue;
    if (std::ranges::count(pipelines, *name) == 0)
      item.error_with_value("is not a pipeline of this file, allowed: " +
                            (pipelines.empty() ? "a name under `pipelines`" : listed(pipelines)));
    role.starts.push_back(*name);
  }
  for (const Value& item : items_of("serves", "queues")) {
    const auto name = item.text();
    if (!name || !check_name(item, *name)) continue;
    if (has_wildcard(topic_words(*name)))
      item.warning("is taken as one queue's name: a role has no wildcards");
    role.serves.push_back(*name);
  }
  section.finish();
}

}  // namespace bellhop::config
