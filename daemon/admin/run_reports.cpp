#include "daemon/admin/run_reports.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "daemon/base/epoch.h"
#include "daemon/base/json_output.h"
#include "daemon/base/shell_word.h"
#include "daemon/runs/run_json.h"
#include "daemon/runs/run_queries.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

// An answer is kept for this many times as long as it took to read.
constexpr int fresh_factor = 10;
constexpr size_t run_groups_max = 50;  // of a virtual host

std::string body_of(const Json& json) {
  return json_output(json, -1);
}

Json group_json(const RunGroup& group, const std::string& vhost) {
  const std::string id = group_id_of(group.reason);
  Json json{{"group", id},
            {"vhost", vhost},
            {"queue", group.queue},
            {"reason", group.reason},
            {"count", group.totals.count},
            {"oldest_ms", group.totals.oldest_ms},
            {"newest_ms", group.totals.newest_ms},
            {"payload_bytes", group.totals.payload_bytes}};
  if (group.queue.empty()) return json;
  json["command"] = "bellhop replay " + shell_word(group.queue) + " --group " + id +
                    (group.is_undone ? " --step STEP" : "") +
                    (vhost == "/" ? "" : " --vhost " + shell_word(vhost));
  return json;
}

std::string failed_runs_body(const RunList& list, std::vector<Json> groups, bool with_texts) {
  for (Json& group : groups) {
    if (!with_texts) group.erase("reason");
  }
  Json runs = Json::array();
  for (const RunSummary& summary : list.runs) {
    runs.push_back(to_json(summary, with_texts));
    if (with_texts) runs.back()["headline"] = headline_of(summary.reason);
    if (!with_texts && !is_own_run_id(summary.run)) runs.back()["run"] = nullptr;
  }
  return body_of({{"runs", runs},
                  {"groups", groups},
                  {"ungrouped", list.ungrouped},
                  {"matched", list.matched},
                  {"unreadable_events", list.notes.unreadable},
                  {"dropped_events", list.notes.dropped},
                  {"with_texts", with_texts}});
}

std::string run_body(const FoundRun& found, const std::string& asked, bool with_texts) {
  Json json = to_json(*found.history, with_texts, found.counts);
  if (const std::string& run = found.history->summary.run;
      !with_texts && run != asked && !is_own_run_id(run)) {
    json["run"] = nullptr;
    json.erase("command");
  }
  if (json.contains("command") && found.notes.vhost != "/")
    json["command"].get_ref<std::string&>() += " --vhost " + shell_word(found.notes.vhost);
  return body_of(json);
}

// The run of this id, or else the latest with it as a message or correlation id.
Result<FoundRun> find_by_any_id(const RunSource& source, const std::string& id) {
  auto found = find_run(source, id);
  if (!found || found.value().history) return found;
  const auto named = runs_named(source, id, {});
  if (!named) return Error{named.error()};
  if (named.value().empty()) return found;
  return find_run(source, named.value().back());
}

}  // namespace

std::optional<std::string> RunReports::answer(const RunQuestion& question, bool with_texts) {
  const std::lock_guard lock(mutex_);
  std::erase_if(answers_, [now = Clock::now()](const auto& each) { return now >= each.second.fresh_until; });
  if (const auto found = answers_.find(question); found != answers_.end())
    return with_texts ? found->second.with_texts : found->second.without_texts;
  errand_.start([this, question] { read(question); });
  return {};
}

void RunReports::read(const RunQuestion& question) {
  const auto config = sources_.config();
  const Clock::time_point began_at = Clock::now();
  Answer answer =
      question.run.empty() ? read_failed(*config, question.since_ms) : read_run(*config, question.run);
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - began_at);
  answer.fresh_until = Clock::now() + std::clamp<std::chrono::milliseconds>(fresh_factor * took, fresh_min,
                                                                            std::chrono::minutes(1));
  {
    const std::lock_guard lock(mutex_);
    if (answers_.size() == answers_max) answers_.erase(answers_.begin());
    answers_[question] = std::move(answer);
  }
  errand_.pause(took);
}

RunSource RunReports::source_of(const config::Config& config, const std::string& vhost) const {
  return {config.broker, vhost, [this](const ReadProgress&) { return !errand_.is_stopped(); },
          open_stream_link, config.pipelines};
}

RunReports::Answer RunReports::read_failed(const config::Config& config, uint64_t since_ms) const {
  RunFilter filter;
  filter.since_ms = epoch_ms() - static_cast<int64_t>(since_ms);
  filter.failed = true;
  filter.limit = runs_max;
  filter.groups_max = run_groups_max;
  filter.reads_back = false;
  filter.memory_bytes = size_t{16} << 20;
  RunList all;
  std::vector<Json> groups;
  for (const std::string& vhost : vhosts_to_ask(sources_)) {
    const auto list = list_runs(source_of(config, vhost), filter);
    if (!list) return unread(list.error());
    all.runs.insert(all.runs.end(), list.value().runs.begin(), list.value().runs.end());
    for (const RunGroup& group : list.value().groups)
      groups.push_back(group_json(group, list.value().notes.vhost));
    all.ungrouped += list.value().ungrouped;
    all.matched += list.value().matched;
    all.notes.unreadable += list.value().notes.unreadable;
    all.notes.dropped += list.value().notes.dropped;
  }
  std::ranges::stable_sort(all.runs, std::ranges::greater{}, &RunSummary::last_ms);
  all.runs.resize(std::min(all.runs.size(), runs_max));
  std::ranges::stable_sort(groups, std::ranges::greater{},
                           [](const Json& group) { return group.at("count").get<uint64_t>(); });
  return {failed_runs_body(all, groups, true), failed_runs_body(all, groups, false), {}};
}

RunReports::Answer RunReports::read_run(const config::Config& config, const std::string& run) const {
  for (const std::string& vhost : vhosts_to_ask(sources_)) {
    const auto found = find_by_any_id(source_of(config, vhost), run);
    if (!found) return unread(found.error());
    if (found.value().history)
      return {run_body(found.value(), run, true), run_body(found.value(), run, false), {}};
  }
  const std::string none = body_of({{"problem", "the stream has no event of this run"}});
  return {none, none, {}};
}

RunReports::Answer RunReports::unread(const std::string& reason) {
  return {body_of({{"problem", reason}}), body_of({{"problem", "the stream cannot be read"}}), {}};
}

}  // namespace bellhop
