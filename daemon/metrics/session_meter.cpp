#include "daemon/metrics/session_meter.h"

#include <algorithm>

#include "config/queue_plan.h"
#include "daemon/metrics/meter.h"
#include "proto/method.h"

namespace bellhop {

namespace {

constexpr size_t client_bytes_max = 128;

template <typename Sums, typename Counters>
void add_all(Sums& sums, const Counters& counters) {
  for (size_t i = 0; i < sums.size(); ++i) sums[i] += counters[i].value();
}

// The latest monotonic_ms() that has had these low 32 bits.
uint64_t past_time_ms(uint64_t low_bits) {
  const uint64_t now_ms = monotonic_ms();
  return now_ms - std::min<uint64_t>(now_ms, static_cast<uint32_t>(now_ms - low_bits));
}

}  // namespace

void RouteCounters::published_large(uint64_t body_bytes) {
  size_t bucket = 1;
  while (bucket < size_bounds_bytes.size() && body_bytes > size_bounds_bytes[bucket]) ++bucket;
  sizes_.messages[bucket].add();
  sizes_.bytes[bucket].add(body_bytes);
}

void RouteCounters::add_to(RouteTotals& sum) const {
  add_all(sum.outcomes, outcomes_);
  add_all(sum.sizes.messages, sizes_.messages);
  add_all(sum.sizes.bytes, sizes_.bytes);
  for (const Counter& each : sizes_.bytes) sum.bytes += each.value();
  until_confirmed_.add_to(sum.until_confirmed);
  sum.is_served = true;
}

SessionMeter::SessionMeter(Meter& meter, uint64_t id, Door door, std::string peer)
    : meter_(meter), id_(id), door_(door), peer_(std::move(peer)) {
  use(meter.names());
  meter_.begins(*this);
}

SessionMeter::~SessionMeter() {
  meter_.ends(*this);
}

void SessionMeter::use(std::shared_ptr<const MetricNames> names) {
  const std::lock_guard<std::mutex> lock(mutex_);
  names_ = std::move(names);
  routes_.resize(names_->routes.size());
  hops_.resize(names_->steps.size());
  failures_.resize(names_->steps.size());
  times_.resize(names_->steps.size());
  oldest_unsettled_ms_.resize(names_->steps.size());
  slips_finished_.resize(names_->pipelines.size());
}

RouteCounters& SessionMeter::make_route(size_t number) {
  const std::lock_guard<std::mutex> lock(mutex_);
  routes_[number] = std::make_unique<RouteCounters>();
  return *routes_[number];
}

size_t SessionMeter::step_number(const std::string& pipeline, const std::string& step) {
  const MetricNames::Step& last = names_->steps[last_step_];
  if (last.step != step || last.pipeline != pipeline) last_step_ = names_->step(pipeline, step);
  return last_step_;
}

StepTimeCounters& SessionMeter::times(const std::string& pipeline, const std::string& step) {
  auto& counters = times_[step_number(pipeline, step)];
  if (counters == nullptr) {
    const std::lock_guard<std::mutex> lock(mutex_);
    counters = std::make_unique<StepTimeCounters>();
  }
  return *counters;
}

void SessionMeter::work_ended(const config::QueuePlan& plan, uint64_t work_ms, WorkEnd how) {
  StepTimeCounters& counters = times(plan.pipeline, plan.step);
  counters.work.add(work_ms);
  if (how == WorkEnd::unanswered)
    return meter_.unanswered_streaks_.add(step_number(plan.pipeline, plan.step), work_ms, monotonic_ms());
  counters.answers.add();
  counters.answered_at_ms.set(now_ms);
}

void SessionMeter::awaits(const config::QueuePlan* plan) {
  if (plan != nullptr && !plan->step.empty()) times(plan->pipeline, plan->step);
}

void SessionMeter::note_large_body(const std::string& vhost, const proto::Publish& publish,
                                   uint64_t body_bytes) {
  meter_.large_bodies_.count(vhost, publish.exchange, publish.routing_key, body_bytes);
}

void SessionMeter::hopped(const std::string& pipeline, const std::string& step, HopOutcome outcome) {
  hops_[step_number(pipeline, step)][static_cast<size_t>(outcome)].add();
  if (outcome == HopOutcome::finished) slips_finished_[names_->pipeline(pipeline)].add();
}

void SessionMeter::set_client(std::string_view name) {
  const std::lock_guard<std::mutex> lock(mutex_);
  client_ = name.substr(0, client_bytes_max);
}

void SessionMeter::set_queue(std::string_view name) {
  const std::lock_guard<std::mutex> lock(mutex_);
  queue_ = name;
}

void SessionMeter::set_long_waits(const LongWaits& waits) {
  const std::lock_guard<std::mutex> lock(mutex_);
  long_waits_ = waits;
}

std::string SessionMeter::client() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return client_;
}

SessionLine SessionMeter::line() const {
  const auto age = std::chrono::floor<std::chrono::seconds>(std::chrono::steady_clock::now() - began_);
  const std::lock_guard<std::mutex> lock(mutex_);
  return {.id = id_,
          .client = client_,
          .peer = peer_,
          .queue = queue_,
          .door = door_,
          .channels = channels.value(),
          .unconfirmed = unconfirmed.value(),
          .held = held.value(),
          .age_s = static_cast<uint64_t>(age.count()),
          .at_broker = at_broker.load(std::memory_order_relaxed),
          .blocked = has_alarm(),
          .waits_for = {waits_[0].current(), waits_[1].current()}};
}

void SessionMeter::add_to(Totals& sum) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (size_t i = 0; i < routes_.size(); ++i) {
    if (routes_[i] != nullptr) routes_[i]->add_to(sum.routes[i]);
  }
  for (size_t i = 0; i < hops_.size(); ++i) add_all(sum.hops[i], hops_[i]);
  for (size_t i = 0; i < failures_.size(); ++i) {
    add_all(sum.failures[i].retries, failures_[i].retries);
    add_all(sum.failures[i].dead_letters, failures_[i].dead_letters);
    add_all(sum.failures[i].undos, failures_[i].undos);
    sum.failures[i].requeued += failures_[i].requeued.value();
  }
  for (size_t i = 0; i < times_.size(); ++i) {
    if (times_[i] == nullptr) continue;
    sum.had_worker[i] = true;
    times_[i]->wait.add_to(sum.times[i].wait);
    times_[i]->work.add_to(sum.times[i].work);
    sum.answers[i] += times_[i]->answers.value();
    if (const uint64_t low_bits = times_[i]->answered_at_ms.value(); low_bits != 0)
      sum.answered_at_ms[i] = std::max(sum.answered_at_ms[i], past_time_ms(low_bits));
  }
  for (size_t i = 0; i < oldest_unsettled_ms_.size(); ++i)
    sum.oldest_unsettled_ms[i] = std::max(sum.oldest_unsettled_ms[i], oldest_unsettled_ms_[i].value());
  for (size_t i = 0; i < slips_finished_.size(); ++i) sum.slips_finished[i] += slips_finished_[i].value();
  add_all(sum.deliveries, deliveries_);
  add_all(sum.parked, parked_);
  const uint64_t read_at_ms = monotonic_ms();
  for (size_t i = 0; i < waits_.size(); ++i) waits_[i].add_to(sum.wait_ms[i], read_at_ms);
  for (const auto& [subject, wait] : long_waits_) sum.long_waits[subject].add(wait);
}

}  // namespace bellhop
