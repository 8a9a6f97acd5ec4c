#include "daemon/runs/run_json.h"

#include <algorithm>
#include <cctype>

#include "daemon/base/epoch.h"
#include "daemon/runs/run_advice.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

void add_if_known(Json& json, const char* name, const std::string& text) {
  if (!text.empty()) json[name] = text;
}

void add_if_known(Json& json, const char* name, std::optional<uint64_t> number) {
  if (number) json[name] = *number;
}

Json entry_json(const RunEntry& entry, bool with_texts) {
  const proto::RunEvent& event = entry.event;
  Json json{{"outcome", proto::name_of(event.outcome)},
            {"time_ms", event.time_ms},
            {"step", event.step},
            {"attempt", event.attempt},
            {"service", event.service}};
  add_if_known(json, "next", event.next);
  add_if_known(json, "queue", event.queue);
  add_if_known(json, "new_run", event.new_run);
  add_if_known(json, "wait_ms", entry.wait_ms);
  add_if_known(json, "work_ms", event.work_ms);
  add_if_known(json, "delay_ms", event.delay_ms);
  add_if_known(json, "size", event.size_bytes);
  if (with_texts) add_if_known(json, "reason", event.reason);
  if (event.is_unconfirmed) json["unconfirmed"] = true;
  if (event.is_discarded) json["discarded"] = true;
  if (event.is_moved) json["moved"] = true;
  if (event.has_edited_body) json["edited_body"] = true;
  if (event.has_edited_headers) json["edited_headers"] = true;
  json["follows_gap"] = entry.follows_gap;
  json["duplicate"] = entry.is_duplicate;
  return json;
}

}  // namespace

Json to_json(const RunSummary& run, bool with_texts) {
  Json json{{"run", run.run}, {"pipeline", run.pipeline}, {"state", name_of(run.state)}, {"step", run.step}};
  add_if_known(json, "queue", run.queue);
  json["attempt"] = run.attempt;
  json["began_ms"] = run.began_ms;
  json["last_ms"] = run.last_ms;
  if (run.is_under_way()) json["due_ms"] = run.due_ms;
  json["gap"] = run.has_gap;
  json["duplicates"] = run.duplicates;
  add_if_known(json, "failed_step", run.failed_step);
  add_if_known(json, "new_run", run.new_run);
  if (run.also_went_on) json["also_went_on"] = true;
  if (with_texts) {
    add_if_known(json, "reason", run.reason);
    add_if_known(json, "message_id", run.message_id);
  }
  return json;
}

Json to_json(const RunHistory& history, bool with_texts, std::optional<QueueCounts> counts) {
  Json json = to_json(history.summary, with_texts);
  const RunAdvice advice = advice_for(history.summary, epoch_ms(), counts);
  json["now"] = advice.now;
  add_if_known(json, "command", advice.command);
  if (history.is_found_in_queue) json["found_in_queue"] = true;
  if (!history.trace_ids.empty()) json["trace_ids"] = history.trace_ids;
  json["clock_skew_ms"] = history.clock_skew_ms;
  Json& events = json["events"] = Json::array();
  for (const RunEntry& entry : history.entries) events.push_back(entry_json(entry, with_texts));
  return json;
}

bool is_own_run_id(const std::string& run) {
  return run.size() == 36 &&
         std::ranges::all_of(run, [](unsigned char each) { return each == '-' || std::isxdigit(each) != 0; });
}

}  // namespace bellhop
