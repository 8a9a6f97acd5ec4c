#include "daemon/cli/status_text.h"

#include <fmt/format.h>

#include <array>
#include <nlohmann/json.hpp>
#include <vector>

#include "daemon/base/printable.h"
#include "daemon/base/size_text.h"
#include "daemon/base/text_table.h"
#include "daemon/cli/depths_text.h"
#include "daemon/cli/large_bodies_text.h"
#include "daemon/cli/wait_times_text.h"
#include "daemon/problems/problem_text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;
using Row = TableRow;

std::string count(const Json& number) {
  return std::to_string(number.get<uint64_t>());
}

uint64_t sum(const Json& numbers) {
  uint64_t all = 0;
  for (const Json& each : numbers) all += each.get<uint64_t>();
  return all;
}

// `a 1, b 2`, without what is 0.
std::string what_there_is(const Json& numbers) {
  std::string out;
  for (const auto& [name, number] : numbers.items()) {
    if (number != 0) out += fmt::format("{}{} {}", out.empty() ? "" : ", ", name, count(number));
  }
  return out.empty() ? "none" : out;
}

// Any text may be a peer's: a client's name, the broker's or a store's words in a check.
void make_printable(Json& json) {
  if (json.is_string()) json = printable_line(json.get<std::string>());
  if (!json.is_structured()) return;
  for (Json& each : json) make_printable(each);
}

std::string pipeline_rules(const Json& status) {
  std::string out;
  for (const auto& each : status.at("rules").items())
    out += fmt::format("pipeline      {}, rules {}\n", each.key(), each.value().get<std::string>());
  return out;
}

std::string trouble(const Json& status) {
  const Json& problems = status.at("problems");
  const bool is_ready = problems.empty() || problems.front().at("severity") == "warning";
  return (is_ready ? "ready\n" : "") + problems_text(problems);
}

std::string dropped_publishes(const Json& status) {
  const auto dropped = status.at("publishes_dropped").get<uint64_t>();
  if (dropped == 0) return "";
  return fmt::format("dropped       {} publishes since the start, without a nack; the log says why\n",
                     dropped);
}

std::string tracking(const Json& status) {
  std::string out;
  if (status.contains("depths") && status.at("depths").contains("problem"))
    out += "queues        not known: " + status.at("depths").at("problem").get<std::string>() + "\n";
  if (const Json depths = status.value("depths", Json::object()); depths.contains("vhosts_in_use"))
    out += fmt::format(
        "queues        shown for only {} of {} virtual hosts; `bellhop pipelines --vhost NAME` shows "
        "another\n",
        depths.at("vhosts").size(), count(depths.at("vhosts_in_use")));
  if (const Json& events = status.at("run_events"); events.at("tracked").get<bool>())
    out += fmt::format("run events    {} written, {} dropped\n", count(events.at("written")),
                       count(events.at("dropped")));
  if (status.contains("spans"))
    out += fmt::format("spans         {} sent, {} dropped\n", count(status.at("spans").at("sent")),
                       count(status.at("spans").at("dropped")));
  return out;
}

// A line for each step, and each queue that the file names, in which messages are ready.
std::string backlogs(const Json& status) {
  const Json depths = status.value("depths", Json::object());
  std::string out;
  const auto add = [&](const Json& rows, const Json* pipeline) {
    for (const Json& row : rows) {
      if (row.at("waiting").is_null() || row.at("waiting") == 0) continue;
      const Json& vhost = (pipeline != nullptr ? *pipeline : row).at("vhost");
      const Json& http_workers = row.at("http_workers");
      out += fmt::format(
          "backlog       {}{}: {} waiting; consumers: {}{}\n", row.at("queue").get<std::string>(),
          depths.at("vhosts").size() > 1 ? " in vhost " + vhost.get<std::string>() : "",
          count(row.at("waiting")), count(row.at("consumers")),
          http_workers.is_null() || http_workers == 0 ? "" : ", HTTP workers: " + count(http_workers));
    }
  };
  for (const Json& pipeline : depths.value("pipelines", Json::array())) {
    add(pipeline.at("steps"), &pipeline);
    add(pipeline.at("undo_steps"), &pipeline);
  }
  add(depths.value("queues", Json::array()), nullptr);
  return out;
}

// `publish 204 17, 404 1; receive 200 3`.
std::string http(const Json& http) {
  if (!http.at("enabled").get<bool>()) return "";
  std::string requests;
  for (const auto& [operation, codes] : http.at("requests").items())
    requests += fmt::format("{}{} {}", requests.empty() ? "" : "; ", operation, what_there_is(codes));
  return fmt::format("http          {} connections, {} messages leased; requests: {}\n",
                     count(http.at("connections")), count(http.at("leases")),
                     requests.empty() ? "none" : requests);
}

std::string spool(const Json& status) {
  if (!status.contains("spool")) return "";
  const Json& spool = status.at("spool");
  const auto discarded = spool.at("discarded").get<uint64_t>();
  const auto bytes = spool.at("bytes").get<uint64_t>(), bytes_max = spool.at("max_bytes").get<uint64_t>();
  const auto room_bytes = spool.at("room_bytes").get<uint64_t>();
  return fmt::format(
      "spool         {} of {}{}{}; {} appended, {} forwarded{}\n", size_text(bytes), size_text(bytes_max),
      bytes + room_bytes < bytes_max ? ", but its disk has room for only " + size_text(room_bytes) + " more"
                                     : "",
      spool.at("payloads_refused").get<bool>() ? "; no room for payloads" : "", count(spool.at("appended")),
      count(spool.at("forwarded")),
      discarded == 0 ? "" : fmt::format(", of which {} reached no queue", count(spool.at("discarded"))));
}

std::string spool_backlog(const Json& status) {
  if (!status.contains("spool")) return "";
  const Json& spool = status.at("spool");
  if (spool.at("when") != "always" && spool.at("waiting_for_upload") == 0) return "";
  std::string out = fmt::format(
      "spool backlog {} for the broker, {} for an upload{}\n", count(spool.at("waiting_for_broker")),
      count(spool.at("waiting_for_upload")),
      spool.at("waiting") == 0 ? "" : "; the oldest has waited " + count(spool.at("oldest_seconds")) + " s");
  for (const Json& each : spool.at("uploads"))
    out += fmt::format("              route {}{}: {} for an upload, with {}; no progress for {} s\n",
                       each.at("route").get<std::string>(),
                       each.at("vhost") == "/" ? "" : " in vhost " + each.at("vhost").get<std::string>(),
                       count(each.at("waiting")), size_text(each.at("bytes").get<uint64_t>()),
                       count(each.at("stalled_seconds")));
  return out;
}

std::string routes(const Json& status) {
  std::vector<Row> rows{
      {"route", "confirmed", "nacked", "returned", "refused", "unconfirmed", "spooled", "bytes"}};
  for (const Json& route : status.at("routes")) {
    Row row{route.at("name").get<std::string>()};
    for (const Json& each : route.at("publishes")) row.push_back(count(each));
    row.push_back(size_text(route.at("bytes").get<uint64_t>()));
    rows.push_back(std::move(row));
  }
  return text_table(rows);
}

// Of these routes' "messages" or "bytes". Empty: nothing lies above.
std::string share_above(uint64_t size_bytes, const Json& bounds, const Json& routes, const char* what) {
  double above = 0, all = 0;
  for (const Json& route : routes) {
    all += static_cast<double>(sum(route.at(what)));
    for (size_t i = 0; i < bounds.size(); ++i) {
      if (bounds.at(i).get<uint64_t>() >= size_bytes) above += route.at(what).at(i + 1).get<double>();
    }
  }
  return above == 0 ? "" : above < all / 1000 ? "<0.1 %" : fmt::format("{:.1f} %", 100 * above / all);
}

std::string size_shares(const Json& status) {
  if (status.at("sizes").at("routes").empty()) return "";
  const Json &bounds = status.at("sizes").at("bounds"), &served = status.at("sizes").at("routes");
  std::vector<Row> rows{{"share of messages / bytes", "above 64 KiB", "above 1 MiB", "above 16 MiB"}};
  const auto add_row = [&](const std::string& name, const Json& of) {
    rows.push_back({name});
    for (const uint64_t size_bytes : {64U << 10, 1U << 20, 16U << 20}) {
      const std::string messages = share_above(size_bytes, bounds, of, "messages");
      rows.back().push_back(
          messages.empty() ? "none" : messages + " / " + share_above(size_bytes, bounds, of, "bytes"));
    }
  };
  add_row("all publishes", served);
  for (const Json& route : served) {
    if (served.size() > 1) add_row("by " + route.at("name").get<std::string>(), Json::array({route}));
  }
  return "\n" + text_table(rows);
}

std::string store_state(const Json& store) {
  if (store.at("bypassed").get<bool>()) return "BYPASSED";
  if (!store.at("works").get<bool>()) return "FAILS";
  if (store.contains("silent_seconds")) return "SILENT for " + count(store.at("silent_seconds")) + " s";
  if (store.contains("retried_seconds")) return "RETRIED for " + count(store.at("retried_seconds")) + " s";
  return store.contains("failure") ? "failed at " + store.at("failure").at("at").get<std::string>() : "works";
}

// The lines below the table of stores.
std::string store_remarks(const Json& store) {
  const auto name = store.at("name").get<std::string>();
  std::string out;
  if (const Json failure = store.value("failure", Json::object()); !failure.empty())
    out += fmt::format("the latest {} of store {} failed at {}: {}\n",
                       failure.at("operation").get<std::string>(), name, failure.at("at").get<std::string>(),
                       failure.at("reason").get<std::string>());
  if (const auto sent = store.at("inline_fallbacks").get<uint64_t>(); sent != 0)
    out += fmt::format("inline_fallback: {} sent through the broker instead of store {}\n", sent, name);
  return out;
}

std::string stores(const Json& status) {
  if (status.at("stores").empty()) return "";
  std::vector<Row> rows{
      {"store", "", "offloaded", "failed", "bytes", "restored", "missing", "corrupt", "unavailable", "id"}};
  std::string remarks;
  for (const Json& store : status.at("stores")) {
    Row row{store.at("name").get<std::string>(), store_state(store), count(store.at("offloads").at("ok")),
            count(store.at("offloads").at("failed")), size_text(store.at("offload_bytes").get<uint64_t>())};
    for (const Json& each : store.at("restores")) row.push_back(count(each));
    const auto id = store.at("id").get<std::string>();
    row.push_back(id.empty() ? "-" : id);
    remarks += store_remarks(store);
    rows.push_back(std::move(row));
  }
  return "\n" + text_table(rows) + remarks;
}

std::string steps(const Json& status) {
  std::vector<Row> rows{
      {"step", "forwarded", "finished", "returned", "refused", "retried", "dead-lettered", "undone"}};
  std::vector<uint64_t> ages_ms;
  for (const Json& step : status.at("steps")) {
    const auto total = [&step](const char* name) { return sum(step.at(name)); };
    const std::array failures{total("retries"), total("dead_letters"), total("undos")};
    const auto age_ms = step.at("oldest_unsettled_ms").get<uint64_t>();
    if (step.at("step") == "(other)" && sum(step.at("hops")) + failures[0] + failures[1] + age_ms == 0)
      continue;
    ages_ms.push_back(age_ms);
    Row row{step.at("pipeline").get<std::string>() + "." + step.at("step").get<std::string>()};
    for (const Json& each : step.at("hops")) row.push_back(count(each));
    for (const uint64_t each : failures) row.push_back(count(Json(each)));
    rows.push_back(std::move(row));
  }
  add_unsettled_column(rows, ages_ms, 0);
  return rows.size() == 1 ? "" : "\n" + text_table(rows);
}

std::string sessions(const Json& status) {
  if (status.at("sessions").empty()) return "\n  no client is connected\n";
  std::vector<Row> rows{{"session", "id", "channels", "unconfirmed", "held", "seconds"}};
  for (const Json& session : status.at("sessions")) {
    auto name = session.at("client").get<std::string>();
    if (name.empty()) name = session.at("peer").get<std::string>();
    if (const Json queue = session.value("queue", Json()); !queue.is_null())
      name += " for " + queue.get<std::string>();
    rows.push_back({name, count(session.at("id")), count(session.at("channels")),
                    count(session.at("unconfirmed")), count(session.at("held")),
                    count(session.at("age_seconds"))});
  }
  return "\n" + text_table(rows);
}

}  // namespace

Result<std::string> status_text(const std::string& json) {
  try {
    Json status = Json::parse(json);
    const std::string problems = trouble(status);
    make_printable(status);
    const Json& config = status.at("config");
    const Json& broker = status.at("broker");
    const Json& memory = status.at("memory");
    return problems +
           fmt::format("bellhop       {} {} pid {}, since {}, log level {}\n",
                       status.at("service").get<std::string>(), status.at("version").get<std::string>(),
                       count(status.at("pid")), status.at("started_at").get<std::string>(),
                       status.at("log_level").get<std::string>()) +
           fmt::format("configuration number {}, read {}\n", count(config.at("generation")),
                       config.at("read_at").get<std::string>()) +
           pipeline_rules(status) +
           fmt::format("broker        {}; sessions connected to it: {}, failed attempts to connect: {}\n",
                       broker.at("state").get<std::string>(), count(broker.at("sessions")),
                       count(broker.at("connects").at("failed"))) +
           wait_times_text(status) + backlogs(status) +
           fmt::format("deliveries    {}\n", what_there_is(status.at("deliveries"))) +
           fmt::format("parked        {} since the start\n", what_there_is(status.at("parked"))) +
           dropped_publishes(status) +
           fmt::format("closed        sessions since the start: {}\n",
                       what_there_is(status.at("sessions_closed"))) +
           http(status.at("http")) + spool(status) + spool_backlog(status) + tracking(status) +
           fmt::format(
               "memory        {} resident; message bodies take {} in memory, and {} in scratch files\n\n",
               size_text(memory.at("resident_bytes").get<uint64_t>()),
               size_text(memory.at("inflight_bytes").get<uint64_t>()),
               size_text(memory.at("scratch_bytes").get<uint64_t>())) +
           routes(status) + size_shares(status) + large_bodies_text(status) + stores(status) + steps(status) +
           sessions(status);
  } catch (const Json::exception& error) {
    return Error{std::string("the running bellhop sent an answer that this version cannot read (") +
                 error.what() + "); `bellhop status --json` prints it"};
  }
}

}  // namespace bellhop
