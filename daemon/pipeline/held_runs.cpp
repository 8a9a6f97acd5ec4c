#include "daemon/pipeline/held_runs.h"

#include <algorithm>
#include <functional>
#include <utility>
#include "config/plan_header.h"
#include "daemon/pipeline/celery.h"
#include "daemon/pipeline/start_key.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

// A publisher may give all its messages one run id. More of them would only make each search longer.
constexpr size_t holds_of_place_max = 16;

uint64_t key_of_place(const HeldRuns::Place& place) {
  return std::hash<std::string_view>{}(place.run) + place.position;
}

}  // namespace

HeldRuns::Hop::Hop(HeldRuns& runs, const Place& place, std::string_view message_id)
    : runs_(runs), key_(key_of_place(place)), message_hash_(std::hash<std::string_view>{}(message_id)) {
  set(HopState::arriving);
}

HeldRuns::Hop::~Hop() {
  if (is_running(state_)) set(HopState::none);
}

void HeldRuns::Hop::set(HopState state) {
  state_ = state;
  const std::lock_guard lock(runs_.mutex_);
  const auto [begin, end] = runs_.holds_.equal_range(key_);
  const auto has_its_id = [this](const auto& each) { return each.second->message_hash_ == message_hash_; };
  const bool is_of_all = std::none_of(begin, end, has_its_id);
  for (auto each = begin; each != end; ++each) {
    Hold& hold = *each->second;
    if (!is_of_all && !has_its_id(*each) && hold.running_hop_ != this) continue;
    if (state == HopState::arriving) {
      hold.running_hop_ = this;
      hold.has_lost_hop_ = false;
    } else if (state == HopState::confirmed) {
      hold.has_hopped_ = true;
    } else if (!is_running(state)) {
      hold.has_lost_hop_ = true;
    }
    if (hold.running_hop_ != this && hold.running_hop_ != nullptr) continue;
    hold.hop_state_ = state;
    hold.running_hop_ = is_running(state) ? this : nullptr;
    if (!is_running(state) && hold.hop_ended_) std::exchange(hold.hop_ended_, nullptr)();
  }
}

bool HeldRuns::Hold::await_hop(std::function<void()> ended) {
  const std::lock_guard lock(runs_.mutex_);
  hop_ended_ = std::move(ended);
  return is_running(hop_state_);
}

HeldRuns::Hold::Hold(HeldRuns& runs, const Place& place, std::string_view message_id)
    : runs_(runs), key_(key_of_place(place)), message_hash_(std::hash<std::string_view>{}(message_id)) {
  const std::lock_guard lock(runs_.mutex_);
  if (runs_.holds_.count(key_) < holds_of_place_max) runs_.holds_.emplace(key_, this);
}

HeldRuns::Hold::~Hold() {
  const std::lock_guard lock(runs_.mutex_);
  runs_.erase(key_, this);
  if (is_celery_task()) runs_.erase(source_.task_hash, this);
  if (source_.inbox != nullptr) runs_.resendable_count_--;
}

void HeldRuns::Hold::expect_resend(Source source) {
  const std::lock_guard lock(runs_.mutex_);
  source_ = std::move(source);
  resend_state_ = ResendState::possible;
  runs_.resendable_count_++;
  if (is_celery_task() && runs_.holds_.count(source_.task_hash) < holds_of_place_max)
    runs_.holds_.emplace(source_.task_hash, this);
}

bool HeldRuns::Hold::close() {
  ResendState state = ResendState::possible;
  return resend_state_.compare_exchange_strong(state, ResendState::closed) || state == ResendState::closed;
}

std::optional<Destination> HeldRuns::Hold::copied_to() const {
  const std::lock_guard lock(runs_.mutex_);
  return copied_to_ != nullptr ? std::optional(*copied_to_) : std::nullopt;
}

void HeldRuns::erase(uint64_t key, const Hold* hold) {
  const auto [begin, end] = holds_.equal_range(key);
  const auto own = std::find_if(begin, end, [hold](const auto& each) { return each.second == hold; });
  if (own != end) holds_.erase(own);
}

bool HeldRuns::names_run_or_task(Bytes content_header) {
  return as_text(content_header).find(proto::slip_id_header) != std::string_view::npos ||
         may_be_celery_task(content_header);
}

std::unique_ptr<ArrivingResend> HeldRuns::begin_resend(std::string_view exchange,
                                                       std::string_view routing_key,
                                                       const proto::ContentHeader& header,
                                                       std::string_view vhost) {
  const auto slip = proto::RoutingSlip::from(header.header_fields(), {});
  const uint64_t task_hash = celery_task_of(header.header_fields()).hash;
  const std::string_view id = header.text(proto::message_id);
  const std::hash<std::string_view> hash;
  const std::lock_guard lock(mutex_);
  const auto [begin, end] =
      holds_.equal_range(slip ? key_of_place({slip->run_id(), slip->position()}) : task_hash);
  for (auto each = begin; each != end; ++each) {
    Hold& hold = *each->second;
    const Source& source = hold.source_;
    // Frameworks copy headers onto new messages too.
    const bool is_another =
        task_hash != 0 ? task_hash != source.task_hash
                       : !id.empty() && hold.message_hash_ != hash({}) && hold.message_hash_ != hash(id);
    if (source.inbox == nullptr || source.vhost_hash != hash(vhost) || is_another) continue;
    const config::QueuePlan& plan = *source.plan;
    const bool is_direct = (exchange.empty() && routing_key == plan.queue) ||
                           destination_hash(exchange, routing_key) == source.address_hash;
    const auto is_listed = [&plan](std::string_view name) {
      return std::ranges::count(plan.habits.retry_exchanges, name) != 0;
    };
    // With quorum queues, Celery delays a task in a chain of exchanges of its own.
    const bool is_delayed = (!exchange.empty() && is_listed(exchange)) ||
                            (task_hash != 0 && exchange.starts_with("celery_delayed_"));
    const bool has_id = task_hash != 0 || (!id.empty() && hold.message_hash_ == hash(id));
    if (!is_direct && !is_delayed) {
      hold.was_copied_ = true;
      if (has_id || (header.body_bytes != 0 && header.body_bytes == source.size_bytes))
        hold.copied_to_ =
            std::make_unique<Destination>(Destination{std::string(exchange), std::string(routing_key)});
    }
    // A publisher may write one run id into all its slips, so the slip alone proves no copy.
    const bool is_copy = has_id || proto::find_field(header.header_fields(), config::plan_header);
    ResendState state = ResendState::possible;
    if (!(is_delayed || (is_direct && is_copy)) ||
        !hold.resend_state_.compare_exchange_strong(state, ResendState::arriving))
      continue;
    auto arriving = std::make_unique<ArrivingResend>(source.inbox, plan.pipeline);
    arriving->needs_inputs_body = !is_delayed && task_hash == 0 && !is_listed("");
    Resend& resend = *arriving->resend;
    std::tie(resend.channel, resend.generation, resend.tag) =
        std::tie(source.channel, source.generation, source.tag);
    resend.to = is_delayed ? Destination{std::string(exchange), std::string(routing_key)}
                           : Destination{"", plan.queue};
    return arriving;
  }
  return nullptr;
}

bool HeldRuns::holds_only_others(const Place& place, std::string_view message_id) const {
  const uint64_t hash = std::hash<std::string_view>{}(message_id);
  const std::lock_guard lock(mutex_);
  const auto [begin, end] = holds_.equal_range(key_of_place(place));
  return begin != end &&
         std::none_of(begin, end, [hash](const auto& each) { return each.second->message_hash_ == hash; });
}

}  // namespace bellhop
