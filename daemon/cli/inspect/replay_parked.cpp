#include "daemon/cli/inspect/replay_parked.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/shell_word.h"
#include "daemon/broker/broker_login.h"
#include "daemon/broker/existing.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/cli/inspect/replay_report.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/pipeline/park.h"
#include "daemon/topology/permissions.h"
#include "daemon/topology/topology.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

struct ParkedQueues {
  std::vector<std::string> filled, empty, outside_role, failed;  // a missing queue counts as empty
};

std::set<std::string> parked_queues_in(config::Config config) {
  config.role.reset();
  std::set<std::string> queues;
  for (const config::QueuePlan& plan : served_queues(config))
    queues.insert(parked_queue_of(plan.queue, false));
  return queues;
}

Result<Json> parked_queues_of_sidecar(const ReplayOptions& options) {
  const auto answer = options.ask_status();
  if (!answer) return Error{answer.error()};
  const Json status = Json::parse(answer.value(), nullptr, false);
  if (!status.is_object() || !status.contains("parked_queues")) return Error{"it is older than this program"};
  return status.at("parked_queues");
}

void add_queues_of_sidecar(std::set<std::string>& queues, const ReplayOptions& options,
                           const std::string& vhost, std::ostream& err) {
  const auto known = parked_queues_of_sidecar(options);
  if (!known)
    return print_problem(
        err,
        "warning: only the queues that the configuration names are visited, because the running "
        "bellhop did not say where it has parked: " +
            known.error());
  std::set<std::string> other_vhosts;
  for (const Json& each : known.value().value("queues", Json::array())) {
    if (const std::string its_vhost = each.value("vhost", ""); its_vhost == vhost)
      queues.insert(each.value("queue", ""));
    else
      other_vhosts.insert(its_vhost);
  }
  for (const std::string& other : other_vhosts)
    print_problem(err, "bellhop has also parked in another virtual host: run this again with --vhost " +
                           shell_word(other));
  if (!known.value().value("complete", true))
    print_problem(err,
                  "warning: the running bellhop has parked in more queues than it remembers: find the others "
                  "with `rabbitmqctl list_queues`, and replay each of them");
}

ParkedQueues find_queues(BrokerClient& connection, const config::Config& config, const ReplayOptions& options,
                         std::ostream& err) {
  std::set<std::string> queues = parked_queues_in(config);
  add_queues_of_sidecar(queues, options, connection.vhost(), err);
  const auto role = config.role ? std::optional(permissions_of(config)) : std::nullopt;
  ParkedQueues found;
  for (const std::string& queue : queues) {
    if (role && !role->read.contains(queue)) {
      found.outside_role.push_back(queue);
    } else if (const auto counts = await_counts_of_queue(connection, queue); !counts) {
      print_problem(err, fmt::format("queue '{}': {}", queue, counts.error()));
      found.failed.push_back(queue);
    } else {
      // A consumer may hold messages that the count leaves out, and the replay warns of that.
      const bool is_empty = !counts.value() || counts.value()->messages + counts.value()->consumers == 0;
      (is_empty ? found.empty : found.filled).push_back(queue);
    }
  }
  return found;
}

// The reports of all queues. As text, each is printed when its queue is done.
class ParkedReport {
 public:
  ParkedReport(const ReplayOptions& options, std::ostream& out) : options_(options), out_(out) {}

  void add(const std::string& queue, const ReplayReport& report) {
    sent_ += report.sent();
    staying_ += report.staying();
    if (options_.json) return reports_.push_back(report.json());
    out_ << fmt::format("queue '{}': ", printable(queue));
    report.print(out_, queue);
  }
  uint64_t selected() const { return sent_ + staying_; }

  // `queues.filled` has those that were not reached.
  void finish(const ParkedQueues& queues) {
    Json all{{"dry_run", options_.dry_run}, {"replayed", sent_}, {"staying", staying_}, {"queues", reports_}};
    const auto add_list = [&](const char* member, const char* title, const std::vector<std::string>& names) {
      Json& list = all[member] = Json::array();
      for (const std::string& name : names) list.push_back(json_text(name));
      if (!options_.json && !names.empty())
        out_ << title << ": " << printable_line(joined(names, ", ")) << '\n';
    };
    add_list("empty", "empty", queues.empty);
    add_list("outside_role", "not visited, because this file's `role` may not read them",
             queues.outside_role);
    add_list("not_reached", "not reached", queues.filled);
    add_list("failed", "cannot be read", queues.failed);
    out_ << (options_.json ? json_output(all)
                           : fmt::format("in all, {} {}\n", counted(sent_, "message"),
                                         options_.dry_run ? "would be replayed" : "replayed"));
  }

 private:
  const ReplayOptions& options_;
  std::ostream& out_;
  Json reports_ = Json::array();
  uint64_t sent_ = 0, staying_ = 0;
};

}  // namespace

int replay_parked(const config::Source& source, const ReplayOptions& options, std::ostream& out,
                  std::ostream& err, std::ostream* progress) {
  const config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  const BrokerLogin login = log_in_to_broker(loaded.config.broker, options.vhost);
  for (const std::string& problem : login.problems) print_problem(err, "broker " + problem);
  if (login.connection == nullptr) return login.has_no_credentials ? 2 : 1;
  ParkedQueues queues = find_queues(*login.connection, loaded.config, options, err);
  login.connection->close();

  ParkedReport report(options, out);
  int code = queues.failed.empty() ? 0 : 1;
  for (const std::string& queue : std::exchange(queues.filled, {})) {
    if (is_interrupted != 0 || (options.limit != 0 && report.selected() >= options.limit)) {
      queues.filled.push_back(queue);
      continue;
    }
    ReplayOptions of_queue = options;
    of_queue.queue = queue;
    if (options.limit != 0) of_queue.limit -= report.selected();
    bool is_reported = false;
    const auto take_report = [&](const ReplayReport& done) {
      report.add(queue, done);
      is_reported = true;
    };
    code = std::max(code, replay_one_of_many(source, of_queue, take_report, err, progress));
    if (code == 2) return code;
    if (!is_reported) queues.failed.push_back(queue);
  }
  report.finish(queues);
  if (code == 0 && report.selected() == 0 && options.selector.options().expects_some())
    return fail_with(1, err, "no parked message matches " + options.selector.options().words());
  return code;
}

}  // namespace bellhop
