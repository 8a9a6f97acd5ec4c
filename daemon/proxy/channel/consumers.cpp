#include "daemon/proxy/channel/consumers.h"

#include <algorithm>
#include <utility>

namespace bellhop {

void Consumers::put(std::string_view tag, Consumer consumer) {
  const auto [found, is_new] = known_.try_emplace(std::string(tag));
  Known& known = found->second;
  const auto [first, last] = cancels_.equal_range(tag);
  if (!is_new && first != last && !std::prev(last)->second.replaced) {
    std::prev(last)->second.replaced = known.consumer;
  } else if (known.consumer.no_ack) {
    no_ack_--;
  }
  if (first == last) forget_cancelled(tag);
  if (consumer.no_ack) no_ack_++;
  known.consumer = std::move(consumer);
  known.is_cancelled = known.is_stopped = false;
}

void Consumers::ask(std::string_view tag, Consumer consumer, bool is_answered) {
  consumer.serial = ++serials_;
  if (is_answered) unstarted_.push_back(consumer.serial);
  std::optional<Consumer> unnamed;
  if (tag.empty()) {
    unnamed = std::move(consumer);
  } else {
    put(tag, std::move(consumer));
  }
  if (is_answered) asked_.push_back(std::move(unnamed));
}

void Consumers::withhold(std::string_view tag, Consumer consumer) {
  ask(tag, std::move(consumer), false);
  known_.find(tag)->second.is_stopped = true;
}

void Consumers::accept(std::string_view tag) {
  if (asked_.empty()) return;
  std::optional<Consumer> unnamed = std::move(asked_.front());
  asked_.pop_front();
  unstarted_.pop_front();
  if (unnamed) put(tag, std::move(*unnamed));
}

void Consumers::cancel(std::string_view tag, bool is_wanted) {
  cancels_.emplace(tag, Cancel{is_wanted});
  auto found = known_.find(tag);
  if (found == known_.end()) return;
  found->second.is_cancelled = true;
}

std::vector<std::string> Consumers::stop_if(const std::function<bool(const Consumer&)>& is_it) {
  std::vector<std::string> tags;
  for (auto& [tag, known] : known_) {
    if (known.is_cancelled || known.is_stopped || !is_started(known.consumer) || !is_it(known.consumer))
      continue;
    known.is_stopped = true;
    cancels_.emplace(tag, Cancel{false});
    tags.push_back(tag);
  }
  return tags;
}

bool Consumers::end(std::string_view tag, bool is_asked) {
  constexpr size_t cancelled_by_broker_max = 256;
  bool is_wanted = true;
  if (const auto [cancel, last] = cancels_.equal_range(tag); is_asked && cancel != last) {
    is_wanted = cancel->second.is_wanted;
    if (const auto& replaced = cancel->second.replaced; replaced && replaced->no_ack) no_ack_--;
    cancels_.erase(cancel);
  }
  if (is_asked) forget_cancelled(tag);
  const auto found = known_.find(tag);
  if (found == known_.end() || cancels_.contains(tag) || (is_asked && !found->second.is_cancelled))
    return is_wanted;
  Consumer& consumer = found->second.consumer;
  if (consumer.no_ack) no_ack_--;
  if (!is_asked) {
    if (cancelled_by_broker_.size() == cancelled_by_broker_max) cancelled_by_broker_.pop_front();
    consumer.exclusive_queue.reset();
    cancelled_by_broker_.emplace_back(tag, std::move(consumer));
  }
  known_.erase(found);
  return is_wanted;
}

void Consumers::forget_cancelled(std::string_view tag) {
  std::erase_if(cancelled_by_broker_, [tag](const auto& each) { return each.first == tag; });
}

const Consumer* Consumers::source_among_cancelled(std::string_view tag) const {
  const auto [first, last] = cancels_.equal_range(tag);
  const Consumer* const known = find(tag);
  if (known != nullptr && first == last) return known;
  for (const auto& [its_tag, consumer] : cancelled_by_broker_) {
    if (its_tag == tag) return &consumer;
  }
  for (auto cancel = first; cancel != last; ++cancel) {
    if (const auto& replaced = cancel->second.replaced) return &*replaced;
  }
  return known;
}

Consumers::AtBroker Consumers::at_broker(std::string_view tag) const {
  const auto found = known_.find(tag);
  if (found == known_.end()) return AtBroker::ended;
  if (cancels_.contains(tag)) return AtBroker::ending;
  return found->second.is_stopped ? AtBroker::ended : AtBroker::active;
}

bool Consumers::is_consuming(uint32_t serial) const {
  return std::any_of(known_.begin(), known_.end(), [serial](const auto& each) {
    return each.second.consumer.serial == serial && !each.second.is_cancelled;
  });
}

void Consumers::update_plans(const config::RoutingTable& routing) {
  for (auto& [tag, known] : known_) known.consumer.plan = routing.plan_for_queue(known.consumer.queue);
  for (auto& [tag, consumer] : cancelled_by_broker_) consumer.plan = routing.plan_for_queue(consumer.queue);
  const auto update = [&routing](std::optional<Consumer>& each) {
    if (each) each->plan = routing.plan_for_queue(each->queue);
  };
  for (std::optional<Consumer>& each : asked_) update(each);
  for (auto& [tag, cancel] : cancels_) update(cancel.replaced);
}

const Consumer* Consumers::find(std::string_view tag) const {
  auto found = known_.find(tag);
  return found == known_.end() ? nullptr : &found->second.consumer;
}

}  // namespace bellhop
