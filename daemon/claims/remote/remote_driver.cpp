#include "daemon/claims/remote/remote_driver.h"

#include <algorithm>

#include "config/load_object_store.h"
#include "config/units.h"
#include "daemon/base/fixed_wait.h"
#include "daemon/claims/remote/payload_sweep.h"
#include "daemon/claims/remote/remote_examination.h"
#include "daemon/claims/remote/remote_probe.h"
#include "daemon/claims/remote/remote_store.h"
#include "daemon/claims/remote/run_erasure.h"
#include "proto/text.h"
#include "proto/url_parts.h"

namespace bellhop {

namespace {

constexpr uint32_t inspect_retries_max = 2;
constexpr uint64_t rule_unit_ms = 24 * 60 * 60 * 1000;  // lifecycle rules count days
constexpr uint64_t rule_days_default = 30;

StoreDriver::Traits object_store_traits(StoreDriver::Traits traits, const config::ObjectStore& settings) {
  if (std::string_view(traits.without_retention) == StoreDriver::Traits{}.without_retention)
    traits.without_retention =
        "bellhop removes nothing from a bucket; the service names no lifecycle rule for it";
  traits.retention_ms = settings.retention_ms;
  traits.needs_scratch = true;
  traits.sweeps_on_request = true;
  traits.is_probed = settings.probe;
  return traits;
}

// Another store at the prefix of `own`, or with `is_nested` also under it, whose payloads must outlive
// `age_ms`.
const config::Store* longer_lived_neighbour(const config::Store& own, const SweepJob& job, uint64_t age_ms,
                                            bool is_nested) {
  const std::string path = own.bucket_path();
  for (const config::Store& other : job.all_stores) {
    const std::string others = other.bucket_path();
    if (other.name != own.name && (is_nested ? others.starts_with(path) : others == path) &&
        other.retention_ms().value_or(UINT64_MAX) > age_ms)
      return &other;
  }
  return nullptr;
}

}  // namespace

RemoteDriver::RemoteDriver(const config::Store& configured, const config::ObjectStore& settings, Traits own)
    : StoreDriver(configured, object_store_traits(std::move(own), settings)), settings_(settings) {}

Patience RemoteDriver::full_patience() const {
  return {.retries = settings_.retries,
          .timeout_ms = settings_.timeout_ms,
          .outage_ms = settings_.has_own_retries ? 0 : fixed_wait_ms("store_outage", 60000)};
}

// Somebody waits at a terminal, and soon hears of a service that is down.
Patience RemoteDriver::terminal_patience(uint32_t retries_max) const {
  return {std::min(settings_.retries, retries_max), settings_.timeout_ms, false};
}

Result<std::shared_ptr<RemoteCore>> RemoteDriver::connect_named(Patience patience) const {
  auto core = connect(patience);
  if (!core) return Error{"store '" + store.name + "': " + core.error()};
  return core;
}

Result<std::unique_ptr<StoreBackend>> RemoteDriver::open(StoreUse use) const {
  const bool serves = use == StoreUse::serve;
  const auto core = connect_named(serves ? full_patience() : terminal_patience(inspect_retries_max));
  if (!core) return Error{core.error()};
  if (serves && settings_.probe) probe_until_it_works(core.value(), settings_.retention_ms);
  return std::unique_ptr<StoreBackend>(new RemoteStore(core.value(), store.keys));
}

std::optional<Result<ProbeFinding>> RemoteDriver::probe() const {
  const auto core = connect(terminal_patience(0));
  if (!core) return Error{core.error()};
  Result<ProbeFinding> found = probe_and_wait(core.value(), settings_.retention_ms);
  RemoteCore::close(core.value(), 0);
  return found;
}

std::optional<StoreExamination> RemoteDriver::examine(const ExaminationPlan& plan) const {
  const auto core = connect(terminal_patience(inspect_retries_max));
  if (!core) return {};
  StoreExamination found =
      examine_bucket(*core.value(), plan, settings_.timeout_ms,
                     [&core](const auto& call) { return wait_for_call(core.value(), call); });
  RemoteCore::close(core.value(), 0);
  return found;
}

std::string RemoteDriver::describe_requests_and_retention(const char* how_to_check) const {
  std::string out = ", timeout " + config::show_time(settings_.timeout_ms) + ", " +
                    std::to_string(settings_.retries) + " retries" +
                    (settings_.probe ? ", probed at start" : ", not probed");
  if (settings_.retention_ms)
    out += ", retention " + config::show_time(*settings_.retention_ms) + " (" + how_to_check + ")";
  return out;
}

std::string RemoteDriver::without_bucket_host(const std::string& endpoint, const std::string& bucket) {
  if (endpoint.empty() || config::is_ip_endpoint(endpoint)) return {};
  const size_t host = proto::split_url(endpoint).scheme.size();
  if (!equals_ignoring_case(endpoint.substr(host, bucket.size() + 1), bucket + ".")) return {};
  return endpoint.substr(0, host) + endpoint.substr(host + bucket.size() + 1);
}

std::optional<Result<StoreUsage>> RemoteDriver::usage() const {
  const auto core = connect_named(terminal_patience(inspect_retries_max));
  if (!core) return Error{core.error()};
  Result<StoreUsage> usage = usage_of(core.value());
  RemoteCore::close(core.value(), 0);
  return usage;
}

RunObjects RemoteDriver::find_runs(const RunSearch& search) const {
  const auto core = connect(terminal_patience(inspect_retries_max));
  if (!core) return {{}, {"it cannot be listed: " + core.error()}};
  RunObjects found = list_run_objects(core.value(), search);
  found.place = place_id_of(*core.value());
  found.endpoint = endpoint_id_of(*core.value());
  if (search.wants_unfinished && found.problems.empty()) find_uploads(core.value(), search, found);
  RemoteCore::close(core.value(), 0);
  return found;
}

RunObjects RemoteDriver::erase(const std::vector<RunObject>& objects, bool dry_run,
                               const ShowCount& show_count) const {
  const auto core = connect(full_patience());
  if (!core) return {objects, {"nothing is erased: " + core.error()}};
  RunObjects done = erase_run_objects(core.value(), objects, dry_run, show_count);
  RemoteCore::close(core.value(), 0);
  return done;
}

int RemoteDriver::sweep_uploads(const std::shared_ptr<RemoteCore>& core, const SweepJob& job) const {
  if (!job.payloads)
    job.out << sweep_heading(*core)
            << ": the service drops unfinished uploads by itself; --payloads removes old payloads\n";
  return 0;
}

int RemoteDriver::sweep(const SweepJob& job) const {
  const std::optional<uint64_t> age_ms = job.older_than_ms ? job.older_than_ms : settings_.retention_ms;
  if (job.payloads && !age_ms) {
    job.err << "store '" << store.name << "' has no retention: --payloads needs one, or --older-than\n";
    return 2;
  }
  if (job.payloads && age_ms && !job.older_than_ms) {
    if (const config::Store* const other = longer_lived_neighbour(store, job, *age_ms, false)) {
      job.err << "store '" << store.name << "' shares its prefix with store '" << other->name
              << "', which keeps payloads longer: give each its own prefix, or use --older-than\n";
      return 2;
    }
  }
  const auto core = connect_named(full_patience());
  if (!core) {
    job.err << core.error() << '\n';
    return 1;
  }
  int exit_code = sweep_uploads(core.value(), job);
  if (job.payloads && age_ms)
    exit_code = std::max(exit_code, sweep_payloads(core.value(), *age_ms, job));
  else if (exit_code == 0)
    suggest_lifecycle_rule(core.value(), job);
  RemoteCore::close(core.value(), 0);
  return exit_code;
}

void RemoteDriver::suggest_lifecycle_rule(const std::shared_ptr<RemoteCore>& core,
                                          const SweepJob& job) const {
  const uint64_t days = settings_.retention_ms ? (*settings_.retention_ms + rule_unit_ms - 1) / rule_unit_ms
                                               : rule_days_default;
  const config::Store* const other = longer_lived_neighbour(store, job, days * rule_unit_ms, true);
  const std::string danger = other != nullptr ? "a rule would also expire the payloads of store '" +
                                                    other->name + "', which keeps them longer"
                                              : danger_of_rule(core, job);
  if (!danger.empty()) {
    job.out << "No lifecycle rule is suggested: " << danger << ".\n"
            << "A rule is safe for a store with a prefix of its own, such as 'claims/', or a "
            << core->dialect->place().noun << " of its own.\n";
    return;
  }
  job.out << "The lifecycle rule below cleans up by itself. It expires every object under '"
          << settings_.prefix << "' after " << days << (days == 1 ? " day" : " days")
          << ":\nchoose more days than any message waits in a queue.\n"
          << lifecycle_rule(days) << '\n';
}

}  // namespace bellhop
