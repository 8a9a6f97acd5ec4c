// A Forwarder for each lane in which something waits, from when it first does.
#pragma once

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <thread>

#include "daemon/spool/forward/forwarder.h"

namespace bellhop {

class Forwarders {
 public:
  // Begins with what waits. The lanes and the memory outlive it.
  Forwarders(Backlogs& lanes, BrokerMemory& memory, Forwarder::Access access)
      : lanes_(lanes), memory_(memory), access_(std::move(access)) {
    lanes_.watch([this](Backlog& lane) { wake(lane); });
  }
  // A forwarder may be sending its sibling's lane, so all stop before any is destroyed.
  ~Forwarders() {
    lanes_.watch({});
    for (const auto& [lane, forwarder] : forwarders_) {
      if (forwarder != nullptr) forwarder->stop();
    }
  }
  Forwarders(const Forwarders&) = delete;
  Forwarders& operator=(const Forwarders&) = delete;

  // For an end in order: waits until nothing waits any more, or nothing gets on, but no longer than
  // `at_most`.
  void finish(std::chrono::milliseconds at_most) {
    const auto give_up = std::chrono::steady_clock::now() + at_most;
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      for (const auto& [lane, forwarder] : forwarders_) forwarder->hurry();
    }
    while (is_getting_on() && std::chrono::steady_clock::now() < give_up)
      std::this_thread::sleep_for(look_again);
  }

 private:
  static constexpr std::chrono::milliseconds look_again{20};

  bool is_getting_on() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return std::any_of(forwarders_.begin(), forwarders_.end(),
                       [](const auto& each) { return each.second->is_getting_on(); });
  }
  void wake(Backlog& lane) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::unique_ptr<Forwarder>& forwarder = forwarders_[&lane];
    if (forwarder != nullptr) return forwarder->wake();
    forwarder = std::make_unique<Forwarder>(memory_, lane, access_);
    for (const auto& [other_lane, other] : forwarders_) {
      if (other_lane == &lane || other_lane->vhost != lane.vhost || other == nullptr) continue;
      forwarder->set_sibling(*other);
      other->set_sibling(*forwarder);
    }
  }

  Backlogs& lanes_;
  BrokerMemory& memory_;
  const Forwarder::Access access_;
  std::mutex mutex_;
  std::map<Backlog*, std::unique_ptr<Forwarder>> forwarders_;  // under the lock
};

}  // namespace bellhop
