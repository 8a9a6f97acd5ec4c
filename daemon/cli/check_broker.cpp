#include "daemon/cli/check_broker.h"

#include <algorithm>
#include <set>
#include <sstream>
#include <vector>

#include "config/problems.h"
#include "config/queue_names.h"
#include "config/queue_plan.h"
#include "config/topic.h"
#include "daemon/broker/broker_login.h"
#include "daemon/broker/existing.h"
#include "daemon/topology/at_broker.h"
#include "daemon/topology/permissions.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

using config::quoted;
using Kind = BrokerClient::Answer::Kind;

class Comparison {
 public:
  Comparison(const config::Config& config, BrokerClient& connection, Report& report)
      : config_(config), needs_(permissions_of(config)), connection_(connection), report_(report) {}

  // False: the connection was lost, and `problem` says why.
  bool run() {
    if (is_external() && !list_missing()) return false;
    if (is_external() && config_.role) return true;  // comparing arguments takes the permission to configure
    for (const Declaration& item : declarations_of(config_)) {
      if (!compare(item, "when it starts")) return false;
    }
    for (const config::Pipeline& pipeline : config_.pipelines) {
      if (!check_existing_queues(pipeline) || !check_delay_loops(pipeline)) return false;
      if (!pipeline.declare && (!look_for(pipeline) || !compare_undo(pipeline))) return false;
    }
    for (const config::QueuePlan& plan : config::plans_of_named_queues(config_)) {
      for (const Declaration& item : retry_declarations(plan.queue, plan.retry_ms, config_.kept_queues)) {
        // bellhop uses a dead-letter queue that is there as it is.
        if (!compare(item, "before the first retry", item.name == config::dead_letter_queue_of(plan.queue)))
          return false;
      }
    }
    for (const config::Pipeline& pipeline : config_.pipelines) {
      for (const std::string& step : pipeline.steps) {
        if (!check_kept_queues(pipeline.queue_of(step))) return false;
      }
    }
    return std::ranges::all_of(config_.queues, [this](const config::QueueRule& rule) {
      return config::has_wildcard(rule.match_words) || check_kept_queues(rule.match);
    });
  }
  const std::string& problem() const { return problem_; }
  size_t same() const { return same_; }
  size_t absent() const { return absent_; }
  size_t outside_role() const { return outside_role_; }
  const std::vector<std::string>& faults() const { return faults_; }
  const std::vector<std::string>& warnings() const { return warnings_; }
  const std::vector<std::string>& unseen_bindings() const { return unseen_bindings_; }
  std::vector<Policy> policies() const { return advised_policies(config_, other_queues_); }

 private:
  bool is_external() const { return config_.broker.is_topology_external; }

  // A user needs no permission for what only the file's other services use. `is_needed`: the role needs the
  // permission that the question took. True: the refusal is no fault.
  bool excuse_refusal(const Declaration& item, const BrokerClient::Answer& answer, bool is_needed) {
    if (!config_.role || is_needed || answer.kind != Kind::refused ||
        answer.code != proto::reply::access_refused)
      return false;
    if (item.kind != Declaration::Kind::binding) ++outside_role_;
    return true;
  }

  bool role_declares(const Declaration& item) const {
    if (item.kind != Declaration::Kind::binding) return needs_.configure.contains(item.name);
    return needs_.write.contains(item.name) && needs_.read.contains(item.exchange);
  }

  bool list_missing() {
    const auto survey = survey_topology(connection_, config_);
    if (!survey) {
      problem_ = survey.error();
      return false;
    }
    same_ = survey.value().found;
    for (const std::string& item : survey.value().missing) fault(item + ": not there");
    for (const std::string& item : survey.value().missing_for_others)
      report_.line(warnings_.emplace_back(item + ": not there, and the file's other services need it"));
    return true;
  }

  // What bellhop declares. A declaration of something that is there changes nothing; of what is not there,
  // and of a binding, only the permissions are tried.
  bool compare(const Declaration& item, const std::string& when, bool any_will_do = false) {
    if (!compared_.insert(item.text()).second) return true;
    const bool is_binding = item.kind == Declaration::Kind::binding;
    auto answer = is_binding ? BrokerClient::Answer{} : connection_.declare_passive(item);
    const bool is_absent = answer.kind == Kind::refused && answer.code == proto::reply::not_found;
    if (is_external()) {
      if (is_binding || answer.kind == Kind::refused) return true;
      if (same_ != 0) --same_;  // list_missing() has counted it
    }
    if (is_binding || is_absent) answer = connection_.may_declare(item);
    if (answer.kind == Kind::done && is_binding) return true;
    if (answer.kind == Kind::done && is_absent) {
      report_.line(item.text() + ": not there yet, bellhop declares it " + when);
      ++absent_;
      return true;
    }
    if (answer.kind == Kind::done && !any_will_do) answer = connection_.declare(item);
    if (answer.kind == Kind::done || (is_external() && answer.code == proto::reply::access_refused)) {
      ++same_;
      return true;
    }
    if (answer.kind == Kind::lost) {
      faults_.push_back(item.text() + ": " + answer.text);
      return lost(item, answer.text);
    }
    if (excuse_refusal(item, answer, role_declares(item))) return true;
    Existing existing;
    if (answer.code == proto::reply::precondition_failed)
      existing = differences_of(connection_, item, answer.text);
    if (item.kind == Declaration::Kind::queue && answer.code == proto::reply::precondition_failed)
      other_queues_.insert(item.name);
    if (existing.differences.empty()) {
      fault(item.text() + ": " + answer.text);
    } else if (is_kept_queue_of_other_type(existing.differences, item)) {
      const std::string danger = advice(existing.differences, item, connection_.vhost());
      const std::string line =
          item.text() + ": " + describe(existing.differences, item) + ", and is used as it is" + danger;
      report_.line(line);
      if (!danger.empty()) warnings_.push_back(line);
      ++same_;
    } else {
      fault(item.text() + ": " + describe(existing.differences, item) +
            (existing.is_complete ? "" : ", and perhaps more") +
            advice(existing.differences, item, connection_.vhost()));
    }
    return !existing.is_lost || lost(item, "the connection was lost");
  }

  bool compare_undo(const config::Pipeline& pipeline) {
    if (!pipeline.has_undo()) return true;
    const bool has_exchange =
        connection_.declare_passive(exchange_named(pipeline.name)).code != proto::reply::not_found;
    return std::ranges::all_of(
        undo_declarations(pipeline, has_exchange, config_.kept_queues),
        [this](const Declaration& item) { return compare(item, "before the first undo", true); });
  }

  // What somebody else has to declare.
  bool look_for(const config::Pipeline& pipeline) {
    const bool has_start = std::any_of(config_.routes.begin(), config_.routes.end(), [&](const auto& route) {
      return route.slip_pipeline == pipeline.name;
    });
    const std::string left_out = "not there, and pipelines." + pipeline.name + ".declare is false";
    if (!look_for(exchange_named(pipeline.name),
                  has_start ? left_out : left_out + "; a hop goes to the step's queue directly", has_start))
      return false;
    for (const std::string& step : pipeline.steps) {
      if (pipeline.existing_queues.contains(step)) continue;
      if (!look_for(queue_named(pipeline.queue_of(step)), left_out, true)) return false;
    }
    return true;
  }

  bool check_existing_queues(const config::Pipeline& pipeline) {
    if (pipeline.existing_queues.empty() || is_external()) return true;
    const bool needs_bindings =
        !pipeline.declare && connection_.declare_passive(exchange_named(pipeline.name)).kind == Kind::done;
    for (const auto& [step, queue] : pipeline.existing_queues) {
      if (!look_for(queue_named(queue),
                    "not there, and bellhop does not declare the `queue` of step " + quoted(step) +
                        ": start its consumer, or declare it",
                    true))
        return false;
      if (needs_bindings)
        unseen_bindings_.push_back(
            "queue " + quoted(queue) + " needs a binding to exchange " + quoted(pipeline.name) +
            " with key " + quoted(step) +
            ", but AMQP cannot see bindings: look with `rabbitmqctl list_bindings`, or set pipelines." +
            pipeline.name + ".declare to true");
    }
    return true;
  }

  // `own_retries: dead_letter` leaves a reject to the broker, which drops it without a dead-letter exchange.
  bool check_delay_loops(const config::Pipeline& pipeline) {
    for (const std::string& step : pipeline.steps) {
      const config::QueuePlan plan = config::plan_of_step(pipeline, step, {});
      if (!plan.habits.retries_by_dead_letter || plan.is_declared_with_dead_letters) continue;
      const Declaration queue = queue_named(plan.queue);
      if (connection_.declare_passive(queue).code != proto::reply::not_found) {
        const auto kind = kind_of_queue(connection_, plan.queue);
        if (!kind) return lost(queue, kind.error());
        if (kind.value().type == QueueType::unknown || kind.value().dead_letter_exchange) continue;
      } else if (!pipeline.declare || plan.is_existing_queue) {
        continue;  // a fault of its own
      }
      warnings_.push_back(queue.text() + ": no x-dead-letter-exchange, but step " + quoted(step) +
                          " has `own_retries: dead_letter`: the broker drops each rejected run, unless a "
                          "policy sets dead-letter-exchange; look with `rabbitmqctl list_policies`");
      report_.line(warnings_.back());
    }
    return true;
  }

  // The queues in which the failed messages of `queue` end, whoever has declared them.
  bool check_kept_queues(const std::string& queue) {
    std::set<std::string> names{config::dead_letter_queue_of(queue),
                                queue + std::string(config::parked_suffix)};
    const auto own = kind_if_there(queue);
    if (!own) return lost(queue_named(queue), own.error());
    // Bindings cannot be seen, but the key is mostly the queue's name.
    if (const auto& key = own.value().dead_letter_routing_key; key && *key != queue) names.insert(*key);
    for (const std::string& name : names) {
      if (other_queues_.contains(name) || !compared_.insert("limit of " + name).second) continue;
      const auto kind = kind_if_there(name);
      if (!kind) return lost(queue_named(name), kind.error());
      // RabbitMQ 4 has a default, and takes a negative limit for none.
      const bool is_4 = connection_.broker_version().first >= 4;
      const int64_t limit = kind.value().delivery_limit.value_or(is_4 ? 20 : INT32_MAX);
      if (is_4 && limit < 0) continue;
      if (kind.value().type != QueueType::quorum || kind.value().has_message_ttl || limit >= INT32_MAX)
        continue;
      warnings_.push_back(queue_named(name).text() +
                          ": a quorum queue drops a message at its delivery limit, here " +
                          std::to_string(limit) +
                          " unless a policy sets another limit. On RabbitMQ 4.3, a dead letter also keeps "
                          "the delivery count from its old queue. So any tool that requeues a message here "
                          "may lose it: declare the queue with x-delivery-limit " +
                          std::to_string(INT32_MAX));
      report_.line(warnings_.back());
    }
    return true;
  }

  Result<QueueKind> kind_if_there(const std::string& queue) {
    if (queue.empty() || connection_.declare_passive(queue_named(queue)).kind != Kind::done)
      return QueueKind{};
    return kind_of_queue(connection_, queue);
  }

  bool look_for(const Declaration& item, const std::string& when_absent, bool is_needed) {
    const auto answer = connection_.declare_passive(item);
    if (answer.kind == Kind::done) {
      ++same_;
      return true;
    }
    if (answer.kind == Kind::lost) return lost(item, answer.text);
    if (excuse_refusal(item, answer, needs_.has_any_on(item.name))) return true;
    const std::string line =
        item.text() + ": " + (answer.code == proto::reply::not_found ? when_absent : answer.text);
    if (is_needed || answer.code != proto::reply::not_found)
      fault(line);
    else
      report_.line(line);
    return true;
  }

  void fault(const std::string& line) {
    report_.line(line);
    faults_.push_back(line);
  }

  bool lost(const Declaration& item, const std::string& why) {
    problem_ = item.text() + ": " + why;
    return false;
  }

  const config::Config& config_;
  const Permissions needs_;
  BrokerClient& connection_;
  Report& report_;
  std::set<std::string> compared_, other_queues_;
  std::string problem_;
  std::vector<std::string> faults_, warnings_, unseen_bindings_;
  size_t same_ = 0, absent_ = 0, outside_role_ = 0;
};

// What cannot be seen over AMQP.
void advise(const config::Config& config, const Comparison& comparison, const std::string& vhost,
            Report& report) {
  for (const config::QueueRule& rule : config.queues) {
    if (config::has_wildcard(rule.match_words) && rule.options.retry_ms && !rule.options.retry_ms->empty())
      report.line("queues " + quoted(rule.match) +
                  ": AMQP cannot list them, so their wait queues were not checked");
  }
  for (const std::string& binding : comparison.unseen_bindings()) report.line(binding);
  for (const Policy& policy : comparison.policies())
    report.line(policy.purpose + ": " + policy_command(vhost, policy));
}

}  // namespace

BrokerFindings compare_with_broker(const config::Config& config, BrokerClient& connection) {
  std::ostringstream unread;
  Report report(unread);
  Comparison comparison(config, connection, report);
  if (!comparison.run()) return {{comparison.problem()}, {}, {}, {}};
  return {comparison.faults(), comparison.warnings(), comparison.policies(), comparison.unseen_bindings()};
}

bool check_broker(const config::Config& config, Report& report) {
  const BrokerLogin login = log_in_to_broker(config.broker, {});
  for (const std::string& problem : login.problems) report.line(problem);
  if (login.connection == nullptr) return false;
  BrokerClient& connection = *login.connection;
  report.line(login.connection->url().shown + ", virtual host " + quoted(connection.vhost()));
  Comparison comparison(config, connection, report);
  const bool is_whole = comparison.run();
  if (!is_whole) report.line(comparison.problem());
  report.line(std::to_string(comparison.same()) + " exchanges and queues as they should be, " +
              std::to_string(comparison.absent()) + " that bellhop will declare, " +
              std::to_string(comparison.faults().size()) + " different or missing" +
              (is_whole ? "" : "; the rest was not checked"));
  if (comparison.outside_role() != 0)
    report.line(
        std::to_string(comparison.outside_role()) +
        " exchanges and queues were not compared, because they are outside the file's role and the user "
        "has no permission for them");
  if (config.broker.is_topology_external) {
    report.line(std::string("bindings cannot be seen over AMQP; ") + import_advice);
  } else if (config.pipelines.empty() && config.queues.empty()) {
    report.line("the file has no pipelines, so there is nothing to compare");
  } else if (!config.pipelines.empty()) {
    report.line(
        "bindings cannot be seen over AMQP, so check them with `rabbitmqctl list_bindings`; when bellhop "
        "starts, it creates the bindings of the pipelines that it declares");
  }
  advise(config, comparison, connection.vhost(), report);
  if (!connection.url().vhost && config.broker.vhosts.size() != 1) report.line(vhost_policy_advice);
  if (is_whole) connection.close();
  return is_whole && comparison.faults().empty();
}

}  // namespace bellhop
