#include "daemon/cli/inspect/run_payloads.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "daemon/base/size_text.h"
#include "daemon/base/text_table.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/words.h"
#include "proto/itinerary.h"

namespace bellhop {

namespace {

// An unfinished file has a name that is no key.
std::string key_or_name_of(const RunObject& object) {
  return proto::is_issued_name(object.name) ? proto::key_of_object(object.name) : object.name;
}

}  // namespace

RunPayloads::RunPayloads(const std::vector<std::string>& runs, std::ostream* progress) : progress_(progress) {
  search_for(runs);
}

void RunPayloads::search_for(const std::vector<std::string>& runs) {
  search_.prefixes.clear();
  for (const std::string& run : runs) {
    if (!run.empty()) search_.prefixes.insert(key_prefix_of_run(run));
  }
}

bool RunPayloads::InStore::may_be(const proto::PayloadStore& named) const {
  if (!named.place.empty() && (is_searched || !place.empty())) return named.place == place;
  return named.name.empty() || named.name == driver->store.name;
}

std::span<const RunObject> RunPayloads::InStore::objects_with(const std::string& prefix) const {
  return std::ranges::equal_range(objects, prefix, {}, &RunObject::prefix);
}

void RunPayloads::take(InStore& store, RunObjects found) {
  progress_.clear();
  store.objects = std::move(found.objects);
  std::ranges::sort(store.objects, {}, &RunObject::prefix);
  for (const std::string& problem : found.problems) {
    std::string text = "store '" + store.driver->store.name + "': " + problem;
    if (!std::ranges::contains(problems_, text)) problems_.push_back(std::move(text));
  }
}

RunObjects RunPayloads::find_in(const InStore& store) {
  search_.show_count = [this, &store](uint64_t count) {
    progress_.show([&] {
      return fmt::format("store '{}': {} of {} listed", store.driver->store.name, count,
                         counted(search_.prefixes.size(), "run"));
    });
  };
  return store.driver->find_runs(search_);
}

void RunPayloads::list(const config::Store& store, bool wants_unfinished) {
  if (search_.prefixes.empty()) return;
  search_.wants_unfinished = wants_unfinished;
  InStore& added = stores_.emplace_back(InStore{driver_of(store), {}});
  RunObjects found = find_in(added);
  added.place = found.place;
  added.endpoint = found.endpoint;
  added.is_searched = found.problems.empty();
  take(added, std::move(found));
}

void RunPayloads::add_runs(const std::vector<std::string>& runs) {
  search_for(runs);
  for (InStore& store : stores_) {
    RunObjects found = find_in(store);
    store.is_searched &= found.problems.empty();
    found.objects.append_range(store.objects);
    take(store, std::move(found));
  }
}

void RunPayloads::compare_servers(const std::string& run, const std::vector<proto::PayloadStore>& history) {
  const std::string prefix = key_prefix_of_run(run);
  for (const proto::PayloadStore& named : history) {
    // These are not found by the run's prefix, or have a problem of their own.
    if (named.is_foreign || named.name.empty() || !missing_store_text(named).empty()) continue;
    const auto settles_it = [&](const InStore& store) {
      if (!store.may_be(named)) return false;
      if (!store.is_searched || store.endpoint.empty() || !store.objects_with(prefix).empty()) return true;
      if (!named.endpoint.empty()) return named.endpoint == store.endpoint;
      // A sidecar that only read the payload names no endpoint, so the writer's entry decides.
      return std::ranges::any_of(history, [&store](const proto::PayloadStore& other) {
        return !other.is_foreign && !other.endpoint.empty() && store.may_be(other);
      });
    };
    if (std::ranges::none_of(stores_, settles_it)) in_doubt_[prefix].insert(named.name);
  }
}

std::set<std::string> RunPayloads::stores_in_doubt(const std::string& run) const {
  const auto found = in_doubt_.find(key_prefix_of_run(run));
  return found != in_doubt_.end() ? found->second : std::set<std::string>{};
}

void RunPayloads::erase(bool dry_run) {
  for (InStore& store : stores_) {
    if (store.objects.empty()) continue;
    const auto show_count = [this, &store, total = store.objects.size()](uint64_t count) {
      progress_.show([&] {
        return fmt::format("store '{}': {} of {} erased", store.driver->store.name, count,
                           counted(total, "object"));
      });
    };
    take(store, store.driver->erase(store.objects, dry_run, show_count));
    store.has_tried_erasing = !dry_run;
  }
}

void RunPayloads::ask_about_deleted(const std::vector<proto::PayloadStore>& may_have_had, bool dry_run) {
  for (InStore& store : stores_) {
    const auto is_it = [&store](const proto::PayloadStore& named) { return store.may_be(named); };
    if (store.is_searched && store.objects.empty() && std::ranges::any_of(may_have_had, is_it))
      take(store, store.driver->erase({}, dry_run, [](uint64_t) {}));
  }
}

std::string RunPayloads::missing_store_text(const proto::PayloadStore& store) const {
  if (std::ranges::any_of(stores_, [&store](const InStore& each) { return each.may_be(store); })) return {};
  const auto has_name = [&store](const InStore& each) { return each.driver->store.name == store.name; };
  return fmt::format("store '{}'{}, which this configuration {}", store.name,
                     store.place.empty() ? "" : " with the id " + store.place,
                     std::ranges::any_of(stores_, has_name) ? "has in another place" : "lacks");
}

bool RunPayloads::may_keep(const proto::PayloadStore& store, const std::string& prefix) const {
  if (in_doubt_.contains(prefix)) return true;
  return std::ranges::any_of(stores_, [&](const InStore& each) {
    return (!each.is_searched && each.may_be(store)) ||
           (each.has_tried_erasing && !std::ranges::all_of(each.objects_with(prefix), &RunObject::is_erased));
  });
}

std::vector<RunPayload> RunPayloads::of_run(const std::string& run) const {
  const std::string prefix = key_prefix_of_run(run);
  std::multimap<std::optional<int64_t>, RunPayload> by_time;
  for (const InStore& store : stores_) {
    for (const RunObject& object : store.objects_with(prefix)) {
      if (object.kind != RunObject::Kind::record)
        by_time.emplace(object.written_at_s, RunPayload{store.driver->store.name, object});
    }
  }
  std::vector<RunPayload> payloads;
  payloads.reserve(by_time.size());
  for (const auto& [time, payload] : by_time) payloads.push_back(payload);
  return payloads;
}

std::string payloads_text(const std::string& run, const std::vector<RunPayload>& payloads) {
  std::string heading =
      fmt::format("run {} has {} in the stores\n", printable(run), counted(payloads.size(), "payload"));
  if (payloads.empty()) return heading;
  std::vector<TableRow> rows{{"key", "store", "size", "written"}};
  for (const auto& [store, object] : payloads) {
    rows.push_back({printable(key_or_name_of(object)), store,
                    object.kind == RunObject::Kind::unfinished ? "unfinished" : size_text(object.size_bytes),
                    object.written_at_s ? utc_in_words(*object.written_at_s) : "unknown"});
  }
  return heading + text_table(rows, Columns::Align::left);
}

nlohmann::ordered_json json_of(const RunPayload& payload, const std::string& run) {
  const RunObject& object = payload.object;
  nlohmann::ordered_json json{{"run", json_text(run)},
                              {"key", json_text(key_or_name_of(object))},
                              {"store", payload.store},
                              {"size_bytes", object.size_bytes}};
  if (object.written_at_s) json["written_at"] = proto::utc_seconds(*object.written_at_s);
  if (object.kind == RunObject::Kind::unfinished) json["unfinished"] = true;
  return json;
}

}  // namespace bellhop
