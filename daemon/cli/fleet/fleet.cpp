#include "daemon/cli/fleet/fleet.h"

#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/text_table.h"
#include "daemon/broker/broker_client.h"
#include "daemon/broker/policies.h"
#include "daemon/cli/fleet/listing.h"
#include "daemon/cli/fleet/management.h"
#include "daemon/cli/fleet/readers.h"
#include "daemon/cli/inspect/object_search.h"
#include "proto/age_key.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

constexpr const char* blind_spots =
    "\nThis cannot see clients that poll, wrong store credentials, reloads since a connection began, or the\n"
    "last few seconds. Sidecars before 0.8.0 look direct.\n";

// Without an id if the store cannot be opened here.
StoreInfo written_store(config::Config config, const std::string& name, std::ostream& err) {
  std::erase_if(config.stores, [&name](const config::Store& store) { return store.name != name; });
  if (config.stores.empty()) return {name};
  const auto search = ObjectSearch::open(config);
  if (!search) {
    print_problem(err, search.error());
    return {name};
  }
  const ClaimStore& store = *search.value()->store_named(name);
  if (store.place_id().empty()) {
    // A directory reads its id when it misses an object.
    const ObjectLook look = search.value()->everywhere("00000000-0000-4000-8000-000000000000").front().look;
    if (look.kind == ObjectLook::Kind::unavailable) print_problem(err, look.reason);
  }
  StoreInfo info{name, store.place_id(), store.endpoint_id()};
  for (const proto::AgeKey& key : config.stores.front().encrypt.recipients)
    info.recipients.push_back(proto::age_recipient_text(key));
  return info;
}

int print_verdicts(const config::Config& config, const VhostView& view, const FleetOptions& options,
                   std::ostream& out, std::ostream& err) {
  const ReachedQueues queues = options.queue ? reach_of_queue(config, *options.queue)
                                             : reach_of_publish(config, view, *options.exchange, options.key);
  if (queues.empty())
    return fail_with(1, err, "this publish reaches no queue: check --exchange, --key and --vhost");
  for (const std::string& name : options.trusted) {
    if (!queues.contains(name)) print_problem(err, "--trust '" + name + "' is none of the judged queues");
  }
  constexpr std::array words{"yes", "unknown", "NO"};
  std::map<std::string, StoreInfo> written;
  std::vector<TableRow> rows{{"queue", "consumers", "reads claims of store "}};
  Json all{{"ok", true}, {"queues", Json::array()}};
  for (const auto& [name, reached] : queues) {
    for (const std::string& store : reached.stores) {
      if (!written.contains(store)) written[store] = written_store(config, store, err);
    }
    const ReadVerdict verdict = is_among(name, options.trusted) ? ReadVerdict{ReadVerdict::yes, "trusted"}
                                                                : judge_readers(view, name, reached, written);
    if (verdict.kind != ReadVerdict::yes) all["ok"] = false;
    const size_t consumers = view.queues.contains(name) ? view.queues.at(name).consumers.size() : 0;
    all["queues"].push_back({{"queue", name},
                             {"consumers", consumers},
                             {"stores", reached.stores},
                             {"verdict", lower_case(words.at(verdict.kind))},
                             {"reason", verdict.reason}});
    rows.push_back(
        {printable(name), std::to_string(consumers),
         words.at(verdict.kind) + (verdict.reason.empty() ? "" : ": " + printable(verdict.reason))});
  }
  rows.front().back() += joined(written, " and ", [](const auto& each) { return "'" + each.first + "'"; });
  out << (options.json ? json_output(all) : text_table(rows, Columns::Align::left));
  return all["ok"].get<bool>() ? 0 : 1;
}

std::string vhost_of_file(const config::Broker& broker, std::ostream& err) {
  const config::BrokerUrl url = broker.urls.empty() ? config::BrokerUrl() : broker.urls.front();
  std::string vhost = default_vhost(broker, url);
  if (!url.vhost && broker.vhosts.size() != 1)
    print_problem(err,
                  "this is for virtual host '" + vhost + "'; if clients use another, name it with --vhost");
  return vhost;
}

}  // namespace

int show_fleet(const config::Source* source, const FleetOptions& options, std::ostream& out,
               std::ostream& err) {
  const config::Loaded loaded = source != nullptr ? config::load(*source) : config::Loaded();
  if (print_errors(err, loaded.errors)) return 2;
  const config::Config& config = loaded.config;
  if (options.judges() && config.stores.empty())
    return fail_with(2, err, source->name + " has no store, so it makes no claims: use the publisher's file");
  const auto access = management_access(options.management, config.broker);
  if (!access) return fail_with(2, err, access.error());
  const auto view =
      read_vhost(access.value(), options.vhost.empty() ? vhost_of_file(config.broker, err) : options.vhost);
  if (!view) return fail_with(1, err, view.error());
  if (!options.judges() && view.value().policies.contains("bellhop-keep"))
    print_problem(err, former_policy_advice);
  const int exit_code = options.judges() ? print_verdicts(config, view.value(), options, out, err)
                                         : print_fleet_listing(config, view.value(), options.json, out);
  if (!options.json) out << blind_spots;
  return exit_code;
}

}  // namespace bellhop
