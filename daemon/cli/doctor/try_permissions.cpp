#include "daemon/cli/doctor/try_permissions.h"

#include <fmt/format.h>

#include <set>

#include "config/problems.h"
#include "config/queue_names.h"
#include "config/queue_plan.h"
#include "config/topic.h"
#include "daemon/base/shell_word.h"
#include "daemon/broker/existing.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/cli/check_broker.h"
#include "proto/run_event.h"

namespace bellhop {

namespace {

constexpr const char* default_exchange_permission = "amq.default";

struct NamedResources {
  std::set<std::string> exchanges, queues;
};

NamedResources resources_of(const config::Config& config) {
  NamedResources out;
  const auto add_exchange = [&out](const std::string& name) {
    out.exchanges.insert(name.empty() ? default_exchange_permission : name);
  };
  const auto is_literal = [](const std::string& name) {
    return !config::has_wildcard(config::topic_words(name));
  };
  for (const config::Route& route : config.routes) {
    for (const config::ItineraryStop& stop : route.slip_itinerary) add_exchange(stop.exchange);
    const auto& exchange = route.to_exchange ? route.to_exchange : route.match_exchange;
    if (exchange && route.slip_pipeline.empty() && route.slip_itinerary.empty()) add_exchange(*exchange);
  }
  for (const config::Pipeline& pipeline : config.pipelines) {
    add_exchange(pipeline.name);
    if (pipeline.answers) add_exchange("");
    for (const std::string& step : pipeline.steps) out.queues.insert(pipeline.queue_of(step));
    for (const config::QueueOptions& step : pipeline.step_options)
      out.exchanges.insert(step.habits.retry_exchanges.begin(), step.habits.retry_exchanges.end());
  }
  for (const config::QueueRule& rule : config.queues) {
    if (is_literal(rule.match)) out.queues.insert(rule.match);
  }
  if (config.tracks_runs()) add_exchange("");
  if (!config.http.enabled) return out;
  // An exchange that a route leads away from need not even exist.
  for (const std::string& name : config.http.publish) {
    const auto is_routed = [&name](const config::Route& route) { return route.match_exchange == name; };
    if (is_literal(name) && std::ranges::none_of(config.routes, is_routed)) add_exchange(name);
  }
  for (const std::string& name : config.http.consume) {
    if (is_literal(name) && !name.empty()) out.queues.insert(name);
  }
  return out;
}

// Permissions are patterns of names, whatever a name stands for. Removing a binding that nobody has needs
// `write` on its queue and then `read` on its exchange, and the refusal says which of the two was lacking.
class PermissionTrial {
 public:
  explicit PermissionTrial(BrokerClient& connection) : connection_(connection) {}

  bool may_write(const std::string& name) {
    if (is_refused(name, name, "queue")) return false;
    writable_ = name;
    return true;
  }
  // Nothing: it cannot be told, because the user may write to nothing that was tried.
  std::optional<bool> may_read(const std::string& name) {
    if (writable_.empty() && !may_write(name)) return std::nullopt;
    return !is_refused(writable_, name, "exchange");
  }
  // Empty: the connection has held.
  const std::string& loss() const { return loss_; }

 private:
  bool is_refused(const std::string& queue, const std::string& exchange, const std::string& kind) {
    using Kind = BrokerClient::Answer::Kind;
    if (!loss_.empty()) return false;
    const auto answer = connection_.may_declare({Declaration::Kind::binding, queue, exchange, ""});
    if (answer.kind == Kind::lost) loss_ = answer.text;
    return answer.kind == Kind::refused && says_no_access_to(answer.text, kind);
  }

  BrokerClient& connection_;
  std::string writable_, loss_;
};

// The dead-letter queues of the steps' own queues that the user cannot fill.
std::vector<std::string> unwritable_dead_letters(const config::Config& config, BrokerClient& connection,
                                                 bool may_publish) {
  constexpr auto refused = BrokerClient::Answer::Kind::refused;
  std::vector<std::string> names;
  for (const config::Pipeline& pipeline : config.pipelines) {
    for (const auto& [step, queue] : pipeline.existing_queues) {
      if (config::plan_of_step(pipeline, step, {}).habits.retries_by_dead_letter) continue;
      const Declaration kept = queue_named(config::dead_letter_queue_of(queue));
      if (!may_publish ||
          (connection.declare_passive(kept).kind == refused && connection.may_declare(kept).kind == refused))
        names.push_back(kept.name);
    }
  }
  return names;
}

// False also if it cannot be told.
bool is_no_stream(BrokerClient& connection, const std::string& queue) {
  const auto kind = kind_of_queue(connection, queue);
  if (!kind) return false;
  return kind.value().type == QueueType::classic || kind.value().type == QueueType::quorum;
}

}  // namespace

void try_permissions(const config::Config& config, BrokerClient& connection, Findings& findings) {
  constexpr const char* check = "permissions";
  const std::string place = "in virtual host '" + connection.vhost() + "' ";
  const auto widen = [&connection](const char* patterns) {
    return fmt::format("widen {} in `rabbitmqctl set_permissions -p {} {} CONFIGURE WRITE READ`", patterns,
                       shell_word(connection.vhost()),
                       connection.user().empty() ? "USER" : shell_word(connection.user()));
  };
  const NamedResources named = resources_of(config);
  PermissionTrial trial(connection);
  const bool may_park = trial.may_write(default_exchange_permission);
  std::vector<std::string> unwritable, unreadable, untried;
  for (const std::string& name : named.exchanges) {
    if (!trial.may_write(name)) unwritable.push_back(name);
  }
  for (const std::string& name : named.queues) {
    if (const auto may_read = trial.may_read(name); !may_read.value_or(false))
      (may_read ? unreadable : untried).push_back(name);
  }
  const bool may_read_runs =
      !config.tracks_runs() || trial.may_read(std::string(proto::run_stream)).value_or(true);
  if (!trial.loss().empty()) return findings.fail(check, place + trial.loss(), "see the broker's log");

  if (!unwritable.empty())
    findings.fail(check, place + "the user may not publish to " + config::listed(unwritable), widen("WRITE"));
  if (!unreadable.empty())
    findings.fail(check, place + "the user may not consume from " + config::listed(unreadable),
                  widen("READ"));
  if (!untried.empty())
    findings.skip(check,
                  place + "reading " + config::listed(untried) + " cannot be tried without taking a message");
  if (!may_park && !named.exchanges.contains(default_exchange_permission))
    findings.warn(check, place + "the user may not publish to amq.default, so bellhop cannot park messages",
                  widen("WRITE"));
  if (const auto names = unwritable_dead_letters(config, connection, may_park); !names.empty())
    findings.warn(check,
                  place + "the user may not declare or write " + config::listed(names) +
                      ", so a run that its worker rejects may be lost",
                  widen("CONFIGURE and WRITE"));
  if (!may_read_runs)
    findings.warn(check, place + "the user may not read bellhop.runs, so `runs` and the page show no runs",
                  widen("READ"));
  const BrokerFindings compared = compare_with_broker(config, connection);
  std::vector<std::string> refused;
  for (const std::string& fault : compared.faults) {
    if (says_access_refused(fault))
      refused.push_back(fault.substr(0, fault.find(": ")));
    else
      findings.fail("topology", place + fault,
                    "make the broker and the file agree; `bellhop check --broker` compares them");
  }
  for (const std::string& warning : compared.warnings) findings.warn("topology", place + warning, "");
  if (config.tracks_runs()) {
    const Declaration stream = queue_named(proto::run_stream);
    using Kind = BrokerClient::Answer::Kind;
    const Kind found = connection.declare_passive(stream).kind;
    if (found == Kind::refused && connection.may_declare(stream).kind == Kind::refused)
      refused.push_back(stream.text());
    if (found == Kind::done && is_no_stream(connection, stream.name))
      findings.fail("topology", place + "queue 'bellhop.runs' is not a stream, so no run is tracked",
                    "delete it, and bellhop declares the stream");
  }
  if (!refused.empty())
    findings.fail(check, place + "the user may not declare " + config::listed(refused),
                  widen("all three patterns"));
  if (unwritable.empty() && unreadable.empty() && refused.empty() && untried.empty() && may_park &&
      may_read_runs)
    findings.ok(check,
                place + "the user may declare, publish to and consume from what the configuration names");
  for (const std::string& binding : compared.unseen_bindings) findings.skip("topology", place + binding);
  // A first file has neither, and its check-up should end without a task.
  if (config.pipelines.empty() && config.queues.empty()) return;
  for (const Policy& policy : compared.policies)
    findings.skip("policy", "AMQP cannot see policies, and " + policy.purpose + ": " +
                                policy_command(connection.vhost(), policy));
}

}  // namespace bellhop
