#include "daemon/metrics/meter.h"

#include <algorithm>

#include "config/fails_to.h"
#include "config/queue_names.h"

namespace bellhop {

namespace {

bool is_at_broker(const SessionMeter* session) {
  return session->at_broker.load(std::memory_order_relaxed);
}

}  // namespace

Meter::Meter(const config::Config& config) : names_(std::make_shared<const MetricNames>()), ended_(*names_) {
  add_names(config);
}

void Meter::add_names(const config::Config& config) {
  auto more = std::make_shared<MetricNames>(*names());
  more->add(config);
  const std::lock_guard<std::mutex> lock(mutex_);
  while (stores_.size() < more->stores.size()) stores_.emplace_back();
  ended_.grow(*more);
  names_ = std::move(more);
}

std::shared_ptr<const MetricNames> Meter::names() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return names_;
}

StoreMeter& Meter::store(size_t number) {
  const std::lock_guard<std::mutex> lock(mutex_);
  return stores_[number];
}

const StoreMeter& Meter::store(size_t number) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return stores_[number];
}

void Meter::begins(SessionMeter& session) {
  const std::lock_guard<std::mutex> lock(mutex_);
  live_.insert(&session);
}

void Meter::ends(SessionMeter& session) {
  const std::lock_guard<std::mutex> lock(mutex_);
  live_.erase(&session);
  session.add_to(ended_);
  std::ranges::fill(ended_.oldest_unsettled_ms, 0);  // the broker has its deliveries back
  ended_.long_waits.clear();
  ++ended_.sessions_ended[static_cast<size_t>(session.door_)][static_cast<size_t>(session.end_)];
}

bool Meter::note_acked_copy(const config::QueuePlan& plan, const std::string& exchange,
                            const std::string& routing_key) {
  constexpr int64_t of_step_max = 8;  // a routing key may differ for each message
  AckedCopy copy{plan.pipeline, plan.step, exchange, routing_key, {}};
  if (const auto* rule = config::find_fails_to(plan.habits, exchange, routing_key)) copy.rule = *rule;
  const auto is_of_step = [&copy](const AckedCopy& each) {
    return each.pipeline == copy.pipeline && each.step == copy.step;
  };
  const std::lock_guard lock(mutex_);
  if (std::ranges::contains(acked_copies_, copy) ||
      std::ranges::count_if(acked_copies_, is_of_step) >= of_step_max)
    return false;
  acked_copies_.push_back(std::move(copy));
  return true;
}

std::vector<Meter::AckedCopy> Meter::acked_copies() const {
  const std::lock_guard lock(mutex_);
  return acked_copies_;
}

void Meter::note_holding_queue(QueueName queue) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (queue.second.ends_with(config::parked_suffix) && parked_queues_.size() < parked_queues_max)
    parked_queues_.insert(queue);
  std::erase(holding_queues_, queue);
  if (holding_queues_.size() == holding_queues_max) holding_queues_.erase(holding_queues_.begin());
  holding_queues_.push_back(std::move(queue));
}

std::vector<Meter::QueueName> Meter::holding_queues() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return holding_queues_;
}

std::set<Meter::QueueName> Meter::parked_queues() const {
  const std::lock_guard lock(mutex_);
  return parked_queues_;
}

bool Meter::has_session_at_broker() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return std::ranges::any_of(live_, is_at_broker);
}

void Meter::saw_broker(bool is_up) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (is_up) away_since_.reset();
    // One session's loss may be its own.
    if (!is_up && !away_since_ && std::ranges::none_of(live_, is_at_broker))
      away_since_ = std::chrono::steady_clock::now();
    seen_ = is_up ? BrokerState::up : BrokerState::down;
  }
  saw_.notify_all();
}

void Meter::answered_login(bool is_let_in) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    seen_ = BrokerState::up;
    away_since_.reset();
    is_refused_ = !is_let_in;
    expects_login_ = false;
  }
  saw_.notify_all();
}

void Meter::expect_login() {
  const std::lock_guard<std::mutex> lock(mutex_);
  expects_login_ = true;
}

void Meter::forget_broker() {
  const std::lock_guard<std::mutex> lock(mutex_);
  seen_ = BrokerState::unknown;
  away_since_.reset();
  is_refused_ = false;
}

Meter::BrokerState Meter::broker() const {
  if (!has_session_at_broker()) {
    std::unique_lock<std::mutex> lock(mutex_);
    saw_.wait_for(lock, first_look_wait, [this] {
      return seen_ == BrokerState::down || (seen_ == BrokerState::up && !expects_login_);
    });
    if (seen_ == BrokerState::up) expects_login_ = false;  // only one caller waits in vain
  }
  return seen();
}

Meter::BrokerState Meter::seen() const {
  if (has_session_at_broker()) return BrokerState::up;
  const std::lock_guard<std::mutex> lock(mutex_);
  return seen_ == BrokerState::up && is_refused_ ? BrokerState::refuses : seen_;
}

std::optional<std::chrono::seconds> Meter::broker_away_for() const {
  if (has_session_at_broker()) return {};
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!away_since_) return {};
  return std::chrono::floor<std::chrono::seconds>(std::chrono::steady_clock::now() - *away_since_);
}

bool Meter::has_hopped(const std::string& pipeline, const std::string& step) const {
  const size_t number = names()->step(pipeline, step);
  return number != 0 && std::ranges::any_of(totals().hops[number], [](uint64_t count) { return count != 0; });
}

Totals Meter::totals() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  Totals sum = ended_;
  for (const SessionMeter* session : live_) {
    session->add_to(sum);
    ++sum.sessions[static_cast<size_t>(session->door_)];
    sum.held += session->held.value();
    if (session->at_broker.load(std::memory_order_relaxed)) ++sum.sessions_at_broker;
    if (session->has_alarm()) ++sum.blocked_sessions;
  }
  // A wait may end a moment earlier than it was last read, and Prometheus would take that for a restart.
  for (size_t direction = 0; direction < sum.wait_ms.size(); ++direction) {
    for (size_t cause = 0; cause < wait_cause_names.size(); ++cause)
      shown_wait_ms_[direction][cause] =
          std::max(shown_wait_ms_[direction][cause], sum.wait_ms[direction][cause]);
  }
  sum.wait_ms = shown_wait_ms_;
  return sum;
}

std::vector<SessionLine> Meter::sessions() const {
  std::vector<SessionLine> lines;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    for (const SessionMeter* session : live_) lines.push_back(session->line());
  }
  std::sort(lines.begin(), lines.end(),
            [](const SessionLine& a, const SessionLine& b) { return a.id < b.id; });
  return lines;
}

}  // namespace bellhop
