#include "daemon/proxy/channel/consumers.h"

#include <algorithm>
#include <utility>

namespace bellhop {

void Consumers::put(std::string_view tag, Consumer consumer) {
  Known& known = known_[std::string(tag)];
  if (known.consumer.no_ack) no_ack_--;
  if (consumer.no_ack) no_ack_++;
  known.consumer = std::move(consumer);
  known.is_cancelled = known.is_stopped = false;
}

void Consumers::ask(std::string_view tag, Consumer consumer, bool is_answered) {
  consumer.serial = ++serials_;
  std::optional<Consumer> unnamed;
  if (tag.empty()) {
    unnamed = std::move(consumer);
  } else {
    put(tag, std::move(consumer));
  }
  if (is_answered) asked_.push_back(std::move(unnamed));
}

void Consumers::accept(std::string_view tag) {
  if (asked_.empty()) return;
  std::optional<Consumer> unnamed = std::move(asked_.front());
  asked_.pop_front();
  if (unnamed) put(tag, std::move(*unnamed));
}

void Consumers::cancel(std::string_view tag, bool is_wanted) {
  cancels_wanted_.push_back(is_wanted);
  auto found = known_.find(tag);
  if (found == known_.end()) return;
  found->second.cancels_awaited++;
  found->second.is_cancelled = true;
}

std::vector<std::string> Consumers::stop_if(const std::function<bool(const Consumer&)>& is_it) {
  std::vector<std::string> tags;
  for (auto& [tag, known] : known_) {
    if (known.is_cancelled || !is_it(known.consumer) || std::exchange(known.is_stopped, true)) continue;
    cancels_wanted_.push_back(false);
    known.cancels_awaited++;
    tags.push_back(tag);
  }
  return tags;
}

bool Consumers::end(std::string_view tag, bool is_asked) {
  bool is_wanted = true;
  if (is_asked && !cancels_wanted_.empty()) {
    is_wanted = cancels_wanted_.front();
    cancels_wanted_.pop_front();
  }
  auto found = known_.find(tag);
  if (found == known_.end()) return is_wanted;
  Known& known = found->second;
  if (is_asked && known.cancels_awaited != 0) known.cancels_awaited--;
  if (!is_asked || known.is_cancelled) {
    if (known.consumer.no_ack) no_ack_--;
    known_.erase(found);
  }
  return is_wanted;
}

Consumers::AtBroker Consumers::at_broker(std::string_view tag) const {
  const auto found = known_.find(tag);
  if (found == known_.end()) return AtBroker::ended;
  if (found->second.cancels_awaited != 0) return AtBroker::ending;
  return found->second.is_stopped ? AtBroker::ended : AtBroker::active;
}

bool Consumers::is_consuming(uint32_t serial) const {
  return std::any_of(known_.begin(), known_.end(), [serial](const auto& each) {
    return each.second.consumer.serial == serial && !each.second.is_cancelled;
  });
}

void Consumers::update_plans(const config::RoutingTable& routing) {
  for (auto& [tag, known] : known_) known.consumer.plan = routing.plan_for_queue(known.consumer.queue);
  for (std::optional<Consumer>& each : asked_) {
    if (each) each->plan = routing.plan_for_queue(each->queue);
  }
}

const Consumer* Consumers::find(std::string_view tag) const {
  auto found = known_.find(tag);
  return found == known_.end() ? nullptr : &found->second.consumer;
}

}  // namespace bellhop
