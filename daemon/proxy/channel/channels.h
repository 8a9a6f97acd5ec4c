// Channels: a session's open channels, by number. One thread (the session's).
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "daemon/proxy/channel/channel.h"

namespace bellhop {

// An input, and the channel that it was delivered on. Good until that channel's inputs change.
struct FoundInput {
  Channel* channel = nullptr;
  const Input* input = nullptr;  // null: there is none
  ChannelTag place() const {
    return input != nullptr ? ChannelTag{channel->id, channel->generation, input->tag} : ChannelTag{};
  }
};

class Channels {
 public:
  // What is given outlives it.
  Channels(SessionMemory& memory, SessionMeter& meter) : memory_(memory), meter_(meter) {}

  // Null where there is none.
  Channel* find(uint16_t id) const { return id < slots_.size() ? slots_[id].get() : nullptr; }
  // The channel of that life, null once it ended.
  Channel* find(uint16_t id, uint64_t generation) const {
    Channel* found = find(id);
    return found != nullptr && found->generation == generation ? found : nullptr;
  }
  Channel* of(const Delivery& delivery) const { return find(delivery.channel, delivery.generation); }
  // None if the broker has the delivery back.
  FoundInput find_input(const ChannelTag& place) const {
    Channel* const channel = find(place.channel, place.generation);
    return {channel, channel != nullptr && channel->end.is_open_at_broker() ? channel->inputs.find(place.tag)
                                                                            : nullptr};
  }

  // Precondition: the id is free.
  Channel& open(uint16_t id) {
    if (slots_.size() <= id) slots_.resize(size_t{id} + 1);
    slots_[id] = std::make_unique<Channel>(id, ++generations_, memory_, meter_);
    open_++;
    if (const auto found = reused_.find(id); found != reused_.end()) {
      found->second.on_open();
      slots_[id]->reused = &found->second;
    }
    return *slots_[id];
  }
  // The broker has closed the channel, and may still deliver on it.
  void expect_old_deliveries(Channel& channel) {
    if (!channel.consumers.has_had_any()) return;
    channel.reused = &reused_[channel.id];
    channel.reused->on_broker_close(channel.consumers);
  }
  void remove(uint16_t id) {
    slots_[id].reset();
    open_--;
  }

  // By id; null where there is none.
  const std::vector<std::unique_ptr<Channel>>& all() const { return slots_; }
  size_t count() const { return open_; }
  bool any(const auto& is_so) const {
    return std::ranges::any_of(slots_,
                               [&](const auto& channel) { return channel != nullptr && is_so(*channel); });
  }
  // A publish waits for a store, or behind something that does.
  bool has_queued_publishes() const {
    return any([](const Channel& channel) { return channel.publishes.has_publishes(); });
  }
  // The broker has deliveries to requeue when the connection ends, or may have by then.
  bool may_hold_deliveries() const {
    return any([](const Channel& channel) {
      return channel.tags.client_unsettled() != 0 ||
             channel.consumers.find_if([](const Consumer& each) { return !each.no_ack; }) != nullptr;
    });
  }
  // A publish has left the relay, and no confirm shows that the broker has read it.
  bool has_unproven_publishes() const {
    return any([](const Channel& channel) {
      return channel.confirm ? channel.confirms.unsettled() != 0 : channel.published != 0;
    });
  }
  // Publishes without their confirm, and those that have not left yet, since a store is not done with them.
  size_t unconfirmed() const {
    size_t sum = 0;
    for (const auto& channel : slots_) {
      if (channel != nullptr) sum += channel->confirms.unsettled() + channel->publishes.publishes();
    }
    return sum;
  }
  // Deliveries that the client has and did not settle.
  size_t unacknowledged() const {
    size_t sum = 0;
    for (const auto& channel : slots_) {
      if (channel != nullptr) sum += channel->tags.client_unsettled();
    }
    return sum;
  }
  // Returns that the client was not handed yet.
  bool has_returns() const {
    if (memory_.leases(MemoryUse::delivery) == 0) return false;
    for (const auto& channel : slots_) {
      if (channel != nullptr && !channel->returns.empty()) return true;
    }
    return false;
  }

 private:
  SessionMemory& memory_;
  SessionMeter& meter_;
  std::map<uint16_t, ReusedNumber> reused_;
  std::vector<std::unique_ptr<Channel>> slots_;
  size_t open_ = 0;
  uint64_t generations_ = 0;
};

}  // namespace bellhop
