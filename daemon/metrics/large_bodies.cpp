#include "daemon/metrics/large_bodies.h"

#include <algorithm>
#include <functional>

namespace bellhop {

void LargeBodies::count(std::string_view vhost, std::string_view exchange, std::string_view routing_key,
                        uint64_t body_bytes) {
  std::string_view queue = exchange.empty() ? routing_key : std::string_view();
  // Each caller has a reply queue of its own.
  if (queue.starts_with("amq.gen-")) queue = "amq.gen-*";
  if (queue.starts_with("amq.rabbitmq.reply-to.")) queue = "amq.rabbitmq.reply-to.*";
  const std::lock_guard lock(mutex_);
  auto target = std::ranges::find_if(targets_, [&](const Target& each) {
    return each.exchange == exchange && each.queue == queue && each.vhost == vhost;
  });
  if (target == targets_.end()) {
    if (targets_.size() < tracked_max) targets_.emplace_back();
    target = std::ranges::min_element(targets_, {}, &Target::weight);
    *target = {std::string(vhost), std::string(exchange), std::string(queue), 0, 0, target->weight};
  }
  ++target->messages;
  target->bytes += body_bytes;
  target->weight += body_bytes;
}

std::vector<LargeBodies::Target> LargeBodies::busiest() const {
  std::unique_lock lock(mutex_);
  std::vector<Target> all = targets_;
  lock.unlock();
  std::ranges::sort(all, std::greater(), &Target::bytes);
  all.resize(std::min(all.size(), shown_max));
  return all;
}

}  // namespace bellhop
