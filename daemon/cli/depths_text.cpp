#include "daemon/cli/depths_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "daemon/base/duration_text.h"
#include "daemon/base/printable.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

std::string name_at(const Json& object, const char* key) {
  return printable_line(object.at(key).get<std::string>());
}

// With one virtual host there is no need to say which.
std::string in_vhost(const Json& depths, const Json& object) {
  return depths.at("vhosts").size() > 1 ? " in vhost " + name_at(object, "vhost") : "";
}

std::string depth_text(const Json& number) {
  return number.is_null() ? "?" : std::to_string(number.get<uint64_t>());
}

// 0 also if no sidecar has told it.
uint64_t known_number(const Json& object, const char* key) {
  return object.contains(key) && !object.at(key).is_null() ? object.at(key).get<uint64_t>() : 0;
}

TableRow depth_headings(std::string first) {
  return {std::move(first), "waiting", "consumers", "retrying", "dead", "parked", ""};
}

TableRow depth_row(const Json& step, const char* name_key) {
  TableRow row{name_at(step, name_key)};
  const std::string state = step.at("state");
  for (const char* key : {"waiting", "consumers", "retrying", "dead", "parked"})
    row.push_back(state == "no queue" && step.at(key).is_null() ? "-" : depth_text(step.at(key)));
  row.push_back(state == "ok" ? "" : state == "unknown" ? "the broker does not tell" : state);
  if (const uint64_t lost = known_number(step, "lost_workers");
      lost != 0 && (state == "no worker" || state == "no consumer"))
    row.back() += fmt::format(", {} lost", lost);
  return row;
}

// Before the notes, unless every cell is `usual`. `steps` are the rows below the headings.
void add_column(std::vector<TableRow>& rows, const Json& steps, const char* heading, const char* key,
                const std::string& usual) {
  std::vector<std::string> cells;
  for (const Json& step : steps) {
    const Json value = step.value(key, Json());
    cells.push_back(value.is_null() ? usual : value.is_string() ? name_at(step, key) : depth_text(value));
  }
  if (std::ranges::count(cells, usual) == std::ssize(cells)) return;
  cells.insert(cells.begin(), heading);
  for (size_t i = 0; i < cells.size(); ++i) rows[i].insert(rows[i].end() - 1, cells[i]);
}

}  // namespace

void add_unsettled_column(std::vector<TableRow>& rows, const std::vector<uint64_t>& ages_ms, size_t notes) {
  if (std::ranges::all_of(ages_ms, [](uint64_t ms) { return ms == 0; })) return;
  const auto add = [notes](TableRow& row, std::string cell) {
    row.insert(row.end() - static_cast<ptrdiff_t>(notes), std::move(cell));
  };
  add(rows.front(), "oldest unsettled");
  for (size_t i = 0; i < ages_ms.size(); ++i)
    add(rows[i + 1], ages_ms[i] == 0 ? "-" : ages_ms[i] < 1000 ? "<1 s" : duration_text(ages_ms[i]));
}

std::string depths_tables(const nlohmann::ordered_json& depths) {
  std::string out;
  for (const Json& pipeline : depths.at("pipelines")) {
    std::vector<TableRow> rows{depth_headings(name_at(pipeline, "name") + in_vhost(depths, pipeline))};
    std::vector<uint64_t> ages_ms;
    Json steps = Json::array();
    for (const char* list : {"steps", "undo_steps"}) {
      for (const Json& step : pipeline.at(list)) {
        rows.push_back(depth_row(step, "step"));
        rows.back().front().insert(0, "  ");
        steps.push_back(step);
        ages_ms.push_back(known_number(step, "oldest_unsettled_ms"));
      }
    }
    add_column(rows, steps, "HTTP workers", "http_workers", "0");
    add_column(rows, steps, "advance", "advance", "publish");
    add_unsettled_column(rows, ages_ms, 1);
    if (pipeline.contains("failed")) rows.push_back({"  failed", depth_text(pipeline.at("failed"))});
    out += "\n" + text_table(rows);
  }
  if (depths.at("queues").empty()) return out;
  std::vector<TableRow> rows{depth_headings("other queues")};
  for (const Json& queue : depths.at("queues")) {
    rows.push_back(depth_row(queue, "queue"));
    rows.back().front() = "  " + rows.back().front() + in_vhost(depths, queue);
  }
  add_column(rows, depths.at("queues"), "HTTP workers", "http_workers", "0");
  return out + "\n" + text_table(rows);
}

}  // namespace bellhop
