#include "daemon/cli/inspect/run_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "config/queue_names.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/cli/inspect/command_events.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/park.h"
#include "daemon/topology/topology.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// A role may not allow reading them all. That is then said, since they may have the runs' messages.
std::set<std::string> queues_of_failed_messages(const config::Config& config) {
  std::set<std::string> queues{parked_queue_of("", false)};
  const auto add_beside = [&queues](const std::string& queue) {
    queues.insert({parked_queue_of(queue, false), config::dead_letter_queue_of(queue)});
  };
  for (const config::QueuePlan& plan : served_queues(config)) add_beside(plan.queue);
  for (const config::Pipeline& pipeline : config.pipelines) {
    for (const std::string& step : pipeline.steps) add_beside(pipeline.queue_of(step));
    for (const std::string& step : pipeline.undo_steps) add_beside(pipeline.queue_of(step));
    if (pipeline.find_step(config::failed_step) != nullptr) continue;
    queues.insert(config::failed_queue_of(pipeline.name));
    add_beside(config::failed_queue_of(pipeline.name));
  }
  return queues;
}

// A pipeline need not have a queue of failed messages yet, but it has those of its steps.
bool has_queue_of_step(BrokerClient& connection, const config::Config& config) {
  for (const config::Pipeline& pipeline : config.pipelines) {
    for (const std::string& step : pipeline.steps) {
      if (const auto counts = await_counts_of_queue(connection, pipeline.queue_of(step));
          counts && counts.value())
        return true;
    }
  }
  return false;
}

std::string prefix_of_key(const std::string& key) {
  return key_prefix_of(proto::object_name(key));
}

}  // namespace

RunMessages::RunMessages(std::shared_ptr<const config::Config> config, const std::vector<std::string>& runs,
                         const std::vector<std::string>& ids, VisitOptions visit, std::ostream& err)
    : config_(std::move(config)),
      queues_(queues_of_failed_messages(*config_)),
      visit_(std::move(visit)),
      err_(err) {
  visit_.count = UINT64_MAX;
  visit_.prints_each = false;
  visit_.needs_queue = true;
  for (const std::string& id : ids) others_[id];
  add_runs(runs);
}

// The next visit meets again whatever has stayed in the queues.
void RunMessages::add_runs(const std::vector<std::string>& runs) {
  for (const std::string& run : runs) prefixes_[run] = key_prefix_of_run(run);
  if (!has_removed_) found_.clear();
  for (const auto& [run, prefix] : prefixes_) found_[prefix];
  for (auto& [id, others] : others_) others = {};
  kept_.clear();
  problems_.clear();
}

const std::map<std::string, uint64_t>& RunMessages::of_run(const std::string& run) const {
  return found_.at(prefixes_.at(run));
}

std::string RunMessages::prefix_of(const MessageView& message) const {
  const auto run = prefixes_.find(header_text(message.fields(), proto::slip_id_header));
  if (run != prefixes_.end()) return run->second;
  std::string prefix = message.claim() ? prefix_of_key(message.claim()->key) : "";
  return found_.contains(prefix) ? prefix : "";
}

void RunMessages::note_other(const MessageView& message, const std::string& queue) {
  for (const auto property : {proto::message_id, proto::correlation_id}) {
    const auto found = others_.find(message.header().text(property));
    if (found == others_.end()) continue;
    if (const std::string_view run = header_text(message.fields(), proto::slip_id_header); run.empty())
      found->second.queues_without_run.insert(queue);
    else
      found->second.runs.emplace(run);
  }
}

// Most of them are missing or empty. A consumer may hold messages that the count leaves out.
std::vector<std::string> RunMessages::queues_to_read() {
  const BrokerLogin login = log_in_to_broker(config_->broker, visit_.vhost);
  if (login.connection == nullptr) {
    problems_.push_back("no queue was searched for failed messages: broker " + login.problems.front());
    return {};
  }
  std::vector<std::string> queues;
  bool has_own_queue = config_->pipelines.empty();
  for (const std::string& queue : queues_) {
    const auto counts = await_counts_of_queue(*login.connection, queue);
    if (!counts) problems_.push_back("queue '" + queue + "' was not searched: " + counts.error());
    if (!counts || !counts.value()) continue;
    has_own_queue |= queue != parked_queue_of("", false);
    if (counts.value()->messages + counts.value()->consumers != 0) queues.push_back(queue);
  }
  if (!has_own_queue && problems_.empty() && !has_queue_of_step(*login.connection, *config_))
    problems_.push_back(fmt::format(
        "no queue of the pipelines was found in virtual host '{}', so failed messages may stay in another: "
        "check --vhost and the broker's URL",
        login.connection->vhost()));
  login.connection->close();
  return queues;
}

void RunMessages::visit(const RunPayloads* payloads, Visited fate) {
  if (prefixes_.empty()) return;
  has_removed_ = fate == Visited::goes;
  for (const std::string& queue : queues_to_read()) {
    if (is_interrupted == 0) visit_one(queue, payloads, fate);
  }
  search_.reset();
  if (is_interrupted != 0) problems_.emplace_back("the command was stopped: run it again");
}

bool RunMessages::is_in_no_store(const std::string& key) {
  if (!search_) search_.emplace(ObjectSearch::open(*config_));
  if (!*search_) return false;
  const std::vector<FoundObject> answers = search_->value()->everywhere(key);
  return std::ranges::any_of(answers, &FoundObject::is_issued) &&
         std::ranges::all_of(
             answers, [](const FoundObject& each) { return each.look.kind == ObjectLook::Kind::missing; });
}

std::string RunMessages::why_payload_stays(const MessageView& message, const RunPayloads& payloads) {
  if (!message.claim()) return {};
  const auto& [key, headers] = *message.claim();
  const proto::PayloadStore store{headers.store, headers.place};
  if (const std::string missing = payloads.missing_store_text(store); !missing.empty())
    return fmt::format("payload {} is in {}. Erase the run with a configuration that has this store", key,
                       missing);
  if (const std::string prefix = prefix_of_key(key); found_.contains(prefix))
    return payloads.may_keep(store, prefix) ? fmt::format("payload {} may still be in its store", key) : "";
  std::vector<std::string> keys = originals_of(message.fields(), key);
  keys.push_back(key);
  std::erase_if(keys, [this](const std::string& each) { return is_in_no_store(each); });
  if (keys.empty()) return {};
  return fmt::format(
      "payload {0} stays. Its key is not named after the run, so other messages may refer to it. "
      "`bellhop where {0}` shows where to delete it",
      keys.back());
}

void RunMessages::visit_one(const std::string& queue, const RunPayloads* payloads, Visited fate) {
  const config::RoutingTable routing(config_);
  std::optional<CommandEvents> events;
  VisitOptions options = visit_;
  options.queue = queue;
  // The answer for a temporary reply queue is parked in the shared queue, and has no slip. In other queues,
  // its header may have been copied to another job.
  const auto prefix_in_queue = [&,
                                is_shared = queue == parked_queue_of("", false)](const MessageView& message) {
    const auto answered = is_shared && header_text(message.fields(), proto::slip_id_header).empty()
                              ? prefixes_.find(header_text(message.fields(), answered_run_header))
                              : prefixes_.end();
    return answered != prefixes_.end() ? answered->second : prefix_of(message);
  };
  options.takes = [&](const MessageView& message) {
    if (!prefix_in_queue(message).empty()) return true;
    note_other(message, queue);
    return false;
  };
  const auto begin = [&](const VisitedQueue& found) { events.emplace(config_, routing, found.login, queue); };
  const int code = visit_queue(*config_, options, err_, begin, [&](const MessageView& message, uint64_t) {
    const std::string prefix = prefix_in_queue(message);
    if (const std::string why = payloads != nullptr ? why_payload_stays(message, *payloads) : "";
        !why.empty()) {
      kept_.insert(prefix);
      const std::string_view run = header_text(message.fields(), proto::slip_id_header);
      problems_.push_back(fmt::format("a failed message{}{} stays in queue '{}', because {}",
                                      run.empty() ? "" : " of run ", run, queue, why));
      return Visited::stays;
    }
    ++found_.at(prefix)[queue];
    if (fate == Visited::stays) return fate;
    events->discarded(message);
    // A directory has a record that spares the payload, and only those with a run's prefix are erased.
    if (const auto& claim = message.claim(); claim && !found_.contains(prefix_of_key(claim->key)))
      search_->value()->note_left(*claim, message.fields(), queue, FailedStay::Event::discarded);
    return fate;
  });
  if (events) events->finish(err_);
  if (code != 0) problems_.push_back("queue '" + queue + "' was not searched completely");
}

}  // namespace bellhop
