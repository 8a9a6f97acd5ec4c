#include "daemon/admin/depth_watch.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/base/fixed_wait.h"
#include "daemon/depths/depths_json.h"
#include "daemon/topology/at_broker.h"

namespace bellhop {

namespace {

constexpr std::chrono::milliseconds request_poll{100}, logout_wait{200};
const std::chrono::milliseconds depths_interval{fixed_wait_ms("depths", 5000)};

StepsAtSidecar steps_at_sidecar(const Meter& meter) {
  const auto names = meter.names();  // before the totals, which may then know more
  const Totals totals = meter.totals();
  StepsAtSidecar steps;
  for (size_t i = 1; i < names->steps.size(); ++i)
    steps[names->steps[i].pipeline + "." + names->steps[i].step] = {
        totals.oldest_unsettled_ms[i],
        totals.failures[i].retries[static_cast<size_t>(RetryReason::worker_lost)]};
  return steps;
}

}  // namespace

void DepthWatch::request() {
  const auto config = sources_.config();
  const bool has_queues = names_queues(*config) || config->broker.is_topology_external ||
                          !sources_.meter->holding_queues().empty() ||
                          !sources_.reload->view().former_queues.empty();
  const std::lock_guard lock(mutex_);
  const Clock::time_point now = Clock::now();
  if (!is_looking_ && (!has_queues || !config->broker.can_log_in())) {
    found_ = std::vector<Depths>{};
    ended_at_ = now;
    return;
  }
  if (!is_looking_ && (!began_at_ || now >= *began_at_ + depths_interval)) {
    is_looking_ = true;
    began_at_ = now;
  }
  // A thread that still runs sees the request. If it is just ending, the next request starts another.
  if (is_looking_) errand_.start([this] { run(); });
}

bool DepthWatch::is_worth_waiting() const {
  const std::lock_guard lock(mutex_);
  return is_looking_ && Clock::now() < *began_at_ + patience;
}

nlohmann::ordered_json DepthWatch::json(bool with_reasons) const {
  const auto unknown = [](const std::string& problem) {
    nlohmann::ordered_json out = depths_json({});
    out["problem"] = problem;
    return out;
  };
  const auto config = sources_.config();
  if (names_queues(*config) && !config->broker.can_log_in())
    return unknown("the configuration has no credentials for the broker");
  const std::lock_guard lock(mutex_);
  const auto age = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - ended_at_);
  if (!found_ || (is_looking_ && age > linger)) return unknown("the broker has not answered yet");
  if (!*found_) return unknown(with_reasons ? found_->error() : "the broker cannot be asked");
  nlohmann::ordered_json out = depths_json(found_->value(), steps_at_sidecar(*sources_.meter));
  out["age_ms"] = age.count();
  if (found_->value().empty()) return out;
  const size_t in_use = sources_.vhosts().size();
  if (in_use > vhosts_to_ask(sources_).size()) out["vhosts_in_use"] = in_use;
  return out;
}

void DepthWatch::run() {
  Logins logins;
  Clock::time_point idle_since = Clock::now();
  do {
    std::unique_lock lock(mutex_);
    if (!is_looking_) continue;
    lock.unlock();
    auto found = look(logins);
    idle_since = Clock::now();
    if (found) {
      add_http_workers(found.value(), sources_.http_workers());
      workers_.judge(found.value(), answers(), idle_since);
      history_.add(found.value(), idle_since);
    }
    lock.lock();
    found_ = std::move(found);
    ended_at_ = idle_since;
    is_looking_ = false;
  } while (Clock::now() < idle_since + linger && errand_.pause(request_poll));
  logins.close();
}

// A virtual host that cannot be asked, perhaps a deleted one, does not hide the others.
Result<std::vector<Depths>> DepthWatch::look(Logins& logins) const {
  if (auto config = sources_.config(); config != logins.config) {
    logins.close();
    logins.config = std::move(config);
  }
  std::vector<Depths> all;
  std::string problem;
  for (const std::string& vhost : vhosts_to_ask(sources_)) {
    const bool was_open = logins.by_vhost.contains(vhost);
    auto depths = look_in(vhost, logins);
    if (!depths && was_open && !errand_.is_stopped()) depths = look_in(vhost, logins);
    if (depths) {
      all.push_back(std::move(depths.value()));
    } else if (problem.empty()) {
      problem = depths.error();
    }
  }
  if (all.empty()) return Error{problem};
  return all;
}

Result<Depths> DepthWatch::look_in(const std::string& vhost, Logins& logins) const {
  if (!logins.by_vhost.contains(vhost)) {
    BrokerLogin login = log_in_to_broker(logins.config->broker, vhost);
    if (login.connection == nullptr) return Error{login.problems.front()};
    logins.by_vhost.emplace(vhost, std::move(login));
  }
  BrokerClient& connection = *logins.by_vhost.at(vhost).connection;
  std::vector<std::string> holding_queues;
  for (const auto& [its_vhost, queue] : sources_.meter->holding_queues()) {
    if (its_vhost == connection.vhost()) holding_queues.push_back(queue);
  }
  for (const auto& former : sources_.reload->view().former_queues) holding_queues.push_back(former.first);
  auto depths = ask_depths(connection, *logins.config, holding_queues);
  if (depths && logins.config->broker.is_topology_external) {
    if (const auto survey = survey_topology(connection, *logins.config)) {
      depths.value().missing = survey.value().missing;
      std::ranges::copy(survey.value().missing_for_others, std::back_inserter(depths.value().missing));
    } else {
      depths = Error{survey.error()};
    }
  }
  if (!depths) logins.by_vhost.erase(vhost);
  return depths;
}

WorkerWatch::Answers DepthWatch::answers() const {
  const auto names = sources_.meter->names();  // before the totals, which may then know more
  const Totals totals = sources_.meter->totals();
  WorkerWatch::Answers answers;
  for (size_t i = 1; i < names->steps.size(); ++i)
    answers[names->steps[i].pipeline + "." + names->steps[i].step] = totals.answers[i];
  return answers;
}

void DepthWatch::Logins::close() {
  for (auto& [vhost, login] : by_vhost) login.connection->close(logout_wait);
  by_vhost.clear();
}

}  // namespace bellhop
