// Channels: a session's open channels, by number. It also knows which of them are *active*, so that a turn
// does not visit the idle ones.
//
// 1. Every function that hands out a channel which can be changed makes that channel active. So no part has
//    to report the work that it adds. In return, no part may keep a reference to a channel beyond a turn.
// 2. At the end of a turn, a channel stays active only if it has work (Channel::has_work).
// 3. A channel that is not active cannot change, so its other groups (channel_groups.h) stay true.
//
// One thread (the session's).
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/channel/channel_groups.h"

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
  // A range of a group's channels, by rising id, and its own iterator. Channels may join, open and end during
  // the walk: each step takes the next id that is in the group at that moment.
  template <typename Element>
  class Walk {
   public:
    Walk(const Channels& channels, ChannelGroup group, size_t from_id)
        : channels_(channels), group_(group), id_(channels.groups_.next(group, from_id)) {}
    Walk begin() const { return *this; }
    static std::default_sentinel_t end() { return {}; }
    bool operator==(std::default_sentinel_t) const { return id_ == ChannelGroups::no_id; }
    void operator++() { id_ = channels_.groups_.next(group_, id_ + 1); }
    Element& operator*() const {
      if (!std::is_const_v<Element> && group_ != ChannelGroup::active)
        channels_.groups_.set(ChannelGroup::active, id_, true);
      return *channels_.slots_[id_];
    }

   private:
    const Channels& channels_;
    ChannelGroup group_;
    size_t id_;
  };

  // What is given outlives it.
  Channels(SessionMemory& memory, SessionMeter& meter) : memory_(memory), meter_(meter) {}

  // Null where there is none.
  [[gnu::flatten]] Channel* find(uint16_t id) const {
    Channel* const found = id < slots_.size() ? slots_[id].get() : nullptr;
    if (found != nullptr) groups_.set(ChannelGroup::active, id, true);
    return found;
  }
  // The same for a reader. The channel does not become active.
  const Channel* peek(uint16_t id) const { return id < slots_.size() ? slots_[id].get() : nullptr; }
  // The channel of that life, null once it ended.
  Channel* find(uint16_t id, uint64_t generation) const {
    Channel* found = find(id);
    return found != nullptr && found->generation == generation ? found : nullptr;
  }
  Channel* of(const Delivery& delivery) const {
    return find(delivery.channel(), delivery.source().generation);
  }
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
    groups_.add(id);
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
    groups_.remove(id);
    slots_[id].reset();
    open_--;
  }
  // Makes the channels without work inactive, and records their other groups.
  void end_turn() {
    for (const Channel& channel : read(ChannelGroup::active)) {
      if (channel.has_work()) continue;
      groups_.set(ChannelGroup::active, channel.id, false);
      groups_.set(ChannelGroup::unconfirmed, channel.id, channel.is_unconfirmed());
      groups_.set(ChannelGroup::with_inputs, channel.id, !channel.inputs.empty());
    }
  }

  // Use read() unless the channels are to be changed, because visit() makes them active.
  Walk<Channel> visit(ChannelGroup group, size_t from_id = 0) const { return {*this, group, from_id}; }
  Walk<const Channel> read(ChannelGroup group) const { return {*this, group, 0}; }
  bool is_in(ChannelGroup group, const Channel& channel) const { return groups_.contains(group, channel.id); }
  size_t count() const { return open_; }
  bool any(ChannelGroup group, const auto& is_so) const {
    auto walk = read(group);
    while (walk != std::default_sentinel && !is_so(*walk)) ++walk;
    return walk != std::default_sentinel;
  }
  bool any(const auto& is_so) const {
    return std::ranges::any_of(
        slots_, [&](const auto& channel) { return channel != nullptr && is_so(std::as_const(*channel)); });
  }
  // A publish waits for a store, or behind something that does.
  bool has_queued_publishes() const {
    return any(ChannelGroup::active,
               [](const Channel& channel) { return channel.publishes.has_publishes(); });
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
    return any(ChannelGroup::active, [](const Channel& channel) { return !channel.returns.empty(); });
  }

 private:
  SessionMemory& memory_;
  SessionMeter& meter_;
  std::map<uint16_t, ReusedNumber> reused_;
  std::vector<std::unique_ptr<Channel>> slots_;
  mutable ChannelGroups groups_;
  size_t open_ = 0;
  uint64_t generations_ = 0;
};

}  // namespace bellhop
