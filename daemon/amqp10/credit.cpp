#include "daemon/amqp10/credit.h"

#include <utility>

namespace bellhop::amqp10 {

LinkFlow PublishCredit::on_broker_flow(const LinkFlow& flow) {
  last_ = flow;
  is_stale_ = false;
  return {flow.delivery_count.value_or(initial_count_) + offset_, flow.credit, flow.drain};
}

void PublishCredit::on_kept() {
  offset_++;
  is_stale_ = true;
}

std::optional<LinkFlow> PublishCredit::take_repeat() {
  if (!is_stale_ || !last_) return std::nullopt;
  return on_broker_flow(LinkFlow(*last_));
}

void DeliveryCredit::on_attach(uint32_t initial_count) {
  initial_count_ = brokers_count_ = clients_count_ = initial_count;
}

LinkFlow DeliveryCredit::on_client_flow(const LinkFlow& flow) {
  last_ = flow;
  awaits_drain_ = flow.drain;
  is_stale_ = false;
  // A client that has not seen the broker's attach does not know the count.
  if (!flow.delivery_count && offset_ == 0) return flow;
  return {flow.delivery_count.value_or(initial_count_) + offset_, flow.credit, flow.drain};
}

uint64_t DeliveryCredit::on_arrival() {
  brokers_count_++;
  return ++arrived_;
}

void DeliveryCredit::on_broker_flow(const LinkFlow& flow, std::vector<uint8_t> frame) {
  const uint32_t count = flow.delivery_count.value_or(brokers_count_);
  // Only a drain raises the count without a delivery.
  uint32_t advance = flow.drain ? count - brokers_count_ : 0;
  brokers_count_ += advance;
  // Of two flows with nothing between them the later says it all, so a client cannot pile them up.
  while (!waiting_.empty() && waiting_.back().behind == arrived_ &&
         (flow.drain || !waiting_.back().flow.drain)) {
    advance += waiting_.back().advance;
    waiting_.pop_back();
  }
  waiting_.push_back({arrived_, advance, {count, flow.credit, flow.drain}, std::move(frame)});
}

void DeliveryCredit::resolve(uint64_t number) {
  if (number > resolved_) kept_ += static_cast<uint32_t>(number - std::exchange(resolved_, number));
}

void DeliveryCredit::on_passed(uint64_t number) {
  clients_count_++;
  if (number > resolved_) {
    resolve(number - 1);
    resolved_ = number;
  } else if (kept_ != 0) {  // a pre-settled delivery whose park has failed
    kept_--;
  } else {
    offset_--;
  }
}

bool DeliveryCredit::ends_drain(const LinkFlow& flow) const {
  if (!awaits_drain_ || !flow.drain) return false;
  const uint32_t limit = last_->delivery_count.value_or(initial_count_) + last_->credit + offset_;
  return static_cast<int32_t>(*flow.delivery_count - limit) >= 0;
}

void DeliveryCredit::replace_kept() {
  offset_ += std::exchange(kept_, 0);
  is_stale_ = true;
}

std::optional<DeliveryCredit::BrokerFlow> DeliveryCredit::take_broker_flow(bool may_replace) {
  while (!waiting_.empty() && waiting_.front().behind <= resolved_) {
    Waiting first = std::move(waiting_.front());
    waiting_.pop_front();
    if (ends_drain(first.flow)) {
      // With an advance the queue was empty, and has nothing to put in their place.
      if (first.advance == 0 && kept_ != 0 && may_replace) {
        replace_kept();
        continue;
      }
      clients_count_ += std::exchange(kept_, 0);
      awaits_drain_ = false;
    }
    clients_count_ += first.advance;
    return BrokerFlow{clients_count_, std::move(first.frame)};
  }
  return std::nullopt;
}

std::optional<LinkFlow> DeliveryCredit::take_repeat(bool may_replace) {
  if (kept_ != 0 && may_replace && !awaits_drain_) replace_kept();
  if (!std::exchange(is_stale_, false) || !last_) return std::nullopt;
  // A drain that has been answered is not asked for again.
  if (last_->drain && !awaits_drain_) return std::nullopt;
  return on_client_flow(LinkFlow(*last_));
}

}  // namespace bellhop::amqp10
