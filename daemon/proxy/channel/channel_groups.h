// ChannelGroups: which of a session's channels are worth a visit, as a bit for each channel number and group.
// Channels (channels.h) alone changes it. One thread (the session's).
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace bellhop {

// An active channel may change at any moment, so it counts as a member of every group.
enum class ChannelGroup : uint8_t {
  active,       // it has work (Channel::has_work), or a part may have changed it in this turn
  unconfirmed,  // the broker owes it a confirm, or the answer to a commit or rollback
  with_inputs,  // it has unsettled deliveries from a step, or from a queue with a rule
  all,
};

class ChannelGroups {
 public:
  static constexpr size_t no_id = SIZE_MAX;

  // The channel starts as an active one.
  void add(size_t id) {
    if (blocks_.size() <= id / block_ids) blocks_.resize(id / block_ids + 1);
    set(ChannelGroup::all, id, true);
    set(ChannelGroup::active, id, true);
  }
  // Precondition of the next three: the id was added.
  void remove(size_t id) {
    for (uint64_t& word : blocks_[id / block_ids]) word &= ~bit_of(id);
  }
  void set(ChannelGroup group, size_t id, bool is_member) {
    uint64_t& word = blocks_[id / block_ids][static_cast<size_t>(group)];
    word = is_member ? word | bit_of(id) : word & ~bit_of(id);
  }
  bool contains(ChannelGroup group, size_t id) const {
    return (members(group, id / block_ids) & bit_of(id)) != 0;
  }

  // Returns the group's lowest id that is not below `from`, or no_id.
  size_t next(ChannelGroup group, size_t from) const {
    uint64_t wanted = ~uint64_t{0} << from % block_ids;
    for (size_t block = from / block_ids; block < blocks_.size(); ++block, wanted = ~uint64_t{0}) {
      if (const uint64_t found = members(group, block) & wanted; found != 0)
        return block * block_ids + static_cast<size_t>(std::countr_zero(found));
    }
    return no_id;
  }

 private:
  static constexpr size_t block_ids = 64;
  using Block = std::array<uint64_t, static_cast<size_t>(ChannelGroup::all) + 1>;

  static uint64_t bit_of(size_t id) { return uint64_t{1} << id % block_ids; }
  uint64_t members(ChannelGroup group, size_t block) const {
    const Block& words = blocks_[block];
    return words[static_cast<size_t>(group)] | words[static_cast<size_t>(ChannelGroup::active)];
  }

  std::vector<Block> blocks_;
};

}  // namespace bellhop
