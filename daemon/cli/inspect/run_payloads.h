// The payloads of some runs in all of a configuration's stores, for `where`, `erase` and `replay --step`.
#pragma once

#include <map>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <ostream>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "daemon/claims/store_driver.h"
#include "daemon/cli/inspect/progress_line.h"
#include "proto/run_event.h"

namespace bellhop {

struct RunPayload {
  const std::string& store;
  const RunObject& object;
};

// All calls wait. The configuration outlives it.
class RunPayloads {
 public:
  // `progress` is a terminal, or null.
  RunPayloads(const std::vector<std::string>& runs, std::ostream* progress);

  void list(const config::Store& store, bool wants_unfinished = false);
  // Lists these runs too, in the same stores. Precondition: none of them has been listed.
  void add_runs(const std::vector<std::string>& runs);
  // After list(). A bucket's id leaves out its server. So a bucket that the run's history names is in doubt,
  // unless it has an object of the run, or its payloads were stored through the same endpoint.
  void compare_servers(const std::string& run, const std::vector<proto::PayloadStore>& history);
  std::set<std::string> stores_in_doubt(const std::string& run) const;
  // Erases all that was listed. A dry run only asks the stores whether they would keep it. May be repeated.
  void erase(bool dry_run);

  // After erase(). Asks each other store whether it keeps deleted payloads, if `may_have_had` names it. That
  // list has a store without a name for any store.
  void ask_about_deleted(const std::vector<proto::PayloadStore>& may_have_had, bool dry_run);

  // Completes "its payload is in ...", if the configuration lacks that store. Otherwise it is empty.
  std::string missing_store_text(const proto::PayloadStore& store) const;
  // That store could not be searched, an object with this key prefix could not be erased, or its run has a
  // store in doubt.
  bool may_keep(const proto::PayloadStore& store, const std::string& prefix) const;

  // The oldest first. Unfinished uploads are among them, and records are not. Valid until the next change.
  std::vector<RunPayload> of_run(const std::string& run) const;
  // Why there may be more, or why something may stay. Each names its store.
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  struct InStore {
    std::unique_ptr<StoreDriver> driver;
    std::vector<RunObject> objects;  // sorted by prefix
    std::string place = {}, endpoint = {};
    bool is_searched = false, has_tried_erasing = false;

    // Sidecars may have different names for one store, so only one without an id is known by its name.
    bool may_be(const proto::PayloadStore& named) const;
    std::span<const RunObject> objects_with(const std::string& prefix) const;
  };
  void search_for(const std::vector<std::string>& runs);
  RunObjects find_in(const InStore& store);
  void take(InStore& store, RunObjects found);

  RunSearch search_;
  ProgressLine progress_;
  std::vector<InStore> stores_;
  std::map<std::string, std::set<std::string>> in_doubt_;  // the stores' names, by key prefix
  std::vector<std::string> problems_;
};

// A heading that names the run, and a table.
std::string payloads_text(const std::string& run, const std::vector<RunPayload>& payloads);
nlohmann::ordered_json json_of(const RunPayload& payload, const std::string& run);

}  // namespace bellhop
