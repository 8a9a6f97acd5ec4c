#include "daemon/broker/declarer.h"

#include <utility>

#include "config/queue_names.h"
#include "daemon/broker/existing.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/log/log_line.h"
#include "proto/reply_codes.h"

namespace bellhop {
namespace {

constexpr int failed_checks_max = 5;  // a queue that stays down is not starting

bool is_step_queue(const Declaration& item) {
  const ArgumentValue* const type = item.argument("x-queue-type");
  return type != nullptr && *type == ArgumentValue("quorum") && !item.name.starts_with(config::wait_prefix) &&
         !is_kept_queue(item);
}

// One line for what is there with other properties, and used as it is.
void warn_of(const Existing& existing, const Declaration& item, const std::string& vhost) {
  const char* const kind = item.kind == Declaration::Kind::queue ? "queue" : "exchange";
  std::string text_of_advice = advice(existing.differences, item, vhost);
  if (text_of_advice.starts_with("; ")) text_of_advice.erase(0, 2);
  if (text_of_advice.empty() && is_kept_queue_of_other_type(existing.differences, item))
    return log_info("queue exists with another type and is used as it is",
                    {{kind, item.name}, {"vhost", vhost}});
  log_warn(std::string(kind) + " exists with other arguments and is used as it is",
           {{kind, item.name},
            {"vhost", vhost},
            {"differences",
             describe(existing.differences, item) + (existing.is_complete ? "" : ", and perhaps more")},
            if_known("advice", text_of_advice)});
}

// The queue of a step with the key `queue` is its owner's to declare.
bool lacks_owners_queue(const Declaration& item, const std::string& reason) {
  return item.kind == Declaration::Kind::binding && says_no_queue(reason);
}

void log_refusal(const Declaration& item, const std::string& reason, const std::string& vhost,
                 const config::BrokerUrl& url) {
  if (lacks_owners_queue(item, reason))
    return log_warn("queue is missing, bellhop binds it when it gets a consumer",
                    {{"queue", item.name}, {"exchange", item.exchange}, {"vhost", vhost}});
  log_error("declaration refused",
            {{"item", item.text()}, {"vhost", vhost}, {"broker", url.shown}, {"reason", reason}});
}

bool is_binding_of(const Declaration& binding, const Declaration& item) {
  using Kind = Declaration::Kind;
  if (binding.kind != Kind::binding || item.kind == Kind::binding) return false;
  return item.name == (item.kind == Kind::queue ? binding.name : binding.exchange);
}

}  // namespace

// The answers of one call of declare() or repeat().
struct Declarer::Tally {
  size_t declared = 0, refused = 0, different = 0;
  std::vector<const Declaration*> step_queues;
};

struct Declarer::Outcome {
  // What exists with other arguments counts as accepted.
  enum class Kind : uint8_t { accepted, refused, unanswered };
  Kind kind;
  std::string loss = {};  // why the connection ended; empty while it is open
};

Result<void> Declarer::declare(BrokerClient& connection, const config::BrokerUrl& url) {
  const std::string& vhost = connection.vhost();
  to_repeat_.erase(vhost);
  Tally tally;
  for (size_t at = std::exchange(resume_at_[vhost], 0); at < all_.size(); ++at) {
    const Outcome outcome = send(connection, url, at, tally);
    if (outcome.loss.empty()) continue;
    if (outcome.kind != Outcome::Kind::unanswered) resume_at_[vhost] = at + 1;
    return Error{outcome.loss};
  }
  return finish(connection, url, tally);
}

Result<void> Declarer::repeat(BrokerClient& connection, const config::BrokerUrl& url) {
  std::set<size_t>& left = to_repeat_[connection.vhost()];
  if (left.empty()) {
    const std::lock_guard lock(mutex_);
    for (const auto& [key, refusal] : refusals_) {
      if (key.first == connection.vhost()) left.insert(key.second);
    }
  }
  Tally tally;
  while (!left.empty()) {
    const size_t at = *left.begin();
    const Outcome outcome = send(connection, url, at, tally);
    if (outcome.kind != Outcome::Kind::unanswered) left.erase(at);
    if (outcome.kind == Outcome::Kind::accepted) {
      for (size_t later = at + 1; later < all_.size(); ++later) {
        if (is_binding_of(all_[later], all_[at])) left.insert(later);
      }
    }
    if (!outcome.loss.empty()) return Error{outcome.loss};
  }
  return finish(connection, url, tally);
}

Declarer::Outcome Declarer::send(BrokerClient& connection, const config::BrokerUrl& url, size_t at,
                                 Tally& tally) {
  using Kind = BrokerClient::Answer::Kind;
  const std::string& vhost = connection.vhost();
  const Declaration& item = all_[at];
  const auto answer = connection.declare(item);
  if (answer.kind == Kind::done) {
    ++tally.declared;
    note_refusal(vhost, at, {});
    if (is_step_queue(item)) {
      tally.step_queues.push_back(&item);
      note_step_queue(vhost, item.name, {});
    }
    return {Outcome::Kind::accepted};
  }
  // RabbitMQ 4 ends the connection with 541 when a name with other letters than ASCII's makes the text of a
  // refusal too long.
  if (answer.kind == Kind::lost && answer.code != proto::reply::internal_error)
    return {Outcome::Kind::unanswered, item.text() + ": " + answer.text};
  const bool is_news = told_.insert(vhost + '\n' + item.text() + '\n' + std::to_string(answer.code)).second;
  bool is_lost = answer.kind == Kind::lost;
  Existing existing;
  if (answer.kind == Kind::refused && answer.code == proto::reply::precondition_failed)
    existing = differences_of(connection, item, answer.text);
  if (!existing.differences.empty()) {
    if (is_news) warn_of(existing, item, vhost);
    if (is_step_queue(item))
      note_step_queue(vhost, item.name, dead_letter_policy(existing.differences, item, vhost));
    ++tally.different;
    is_lost = existing.is_lost;
  } else {
    if (is_news) log_refusal(item, answer.text, vhost, url);
    ++tally.refused;
  }
  const bool is_refused = existing.differences.empty() && !lacks_owners_queue(item, answer.text);
  note_refusal(vhost, at, {is_refused ? answer.text : "", answer.code == proto::reply::access_refused});
  return {existing.differences.empty() ? Outcome::Kind::refused : Outcome::Kind::accepted,
          is_lost ? "the connection was lost: " + answer.text : ""};
}

Result<void> Declarer::finish(BrokerClient& connection, const config::BrokerUrl& url, const Tally& tally) {
  if (auto checked = check_step_queues(connection, tally.step_queues); !checked) return checked;
  log_info("pipelines declared", {{"broker", url.shown},
                                  {"vhost", connection.vhost()},
                                  {"items", tally.declared},
                                  {"refused", tally.refused},
                                  {"different", tally.different}});
  return {};
}

void Declarer::note_step_queue(const std::string& vhost, const std::string& queue,
                               std::string policy_command) {
  const std::lock_guard lock(mutex_);
  if (policy_command.empty())
    dropping_.erase({vhost, queue});
  else
    dropping_[{vhost, queue}] = {vhost, queue, std::move(policy_command), std::chrono::system_clock::now()};
}

std::vector<DroppingQueue> Declarer::dropping_queues() const {
  const std::lock_guard lock(mutex_);
  std::vector<DroppingQueue> queues;
  queues.reserve(dropping_.size());
  for (const auto& [key, queue] : dropping_) queues.push_back(queue);
  return queues;
}

void Declarer::note_refusal(const std::string& vhost, size_t at, Refusal refusal) {
  const std::lock_guard lock(mutex_);
  if (refusal.reason.empty())
    refusals_.erase({vhost, at});
  else
    refusals_[{vhost, at}] = std::move(refusal);
}

std::vector<RefusedDeclaration> Declarer::refusals() const {
  const std::lock_guard lock(mutex_);
  std::vector<RefusedDeclaration> all;
  all.reserve(refusals_.size());
  for (const auto& [key, refusal] : refusals_)
    all.push_back({key.first, all_[key.second].text(), refusal.reason});
  return all;
}

std::set<std::string> Declarer::vhosts_with_passing_refusals() const {
  const std::lock_guard lock(mutex_);
  std::set<std::string> vhosts;
  for (const auto& [key, refusal] : refusals_) vhosts.insert(key.first);
  for (const auto& [key, refusal] : refusals_) {
    if (refusal.is_forbidden) vhosts.erase(key.first);
  }
  return vhosts;
}

void Declarer::forget(const std::string& vhost) {
  const auto is_there = [&vhost](const auto& each) { return each.first.first == vhost; };
  resume_at_.erase(vhost);
  to_repeat_.erase(vhost);
  const std::lock_guard lock(mutex_);
  std::erase_if(refusals_, is_there);
  std::erase_if(dropping_, is_there);
}

Result<void> Declarer::check_step_queues(BrokerClient& connection,
                                         const std::vector<const Declaration*>& queues) {
  int& failed = failed_checks_[connection.vhost()];
  for (const Declaration* const queue : queues) {
    if (failed == failed_checks_max) break;
    const auto answer = connection.check_runs(*queue);
    if (answer.kind != BrokerClient::Answer::Kind::lost) continue;
    ++failed;
    return Error{queue->text() +
                 (answer.code == proto::reply::internal_error ? " does not run yet: " : ": ") + answer.text};
  }
  failed_checks_.erase(connection.vhost());
  return {};
}

}  // namespace bellhop
