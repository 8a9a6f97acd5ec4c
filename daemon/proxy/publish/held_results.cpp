#include "daemon/proxy/publish/held_results.h"

#include "daemon/proxy/publish/inline_fallbacks.h"

namespace bellhop {

namespace {

// As SessionMemory grants each session.
constexpr uint64_t result_floor_bytes = uint64_t{1} << 20;
// No event tells that another session has freed memory.
constexpr uint64_t held_poll_ms = 100;

}  // namespace

bool HeldResults::is_over_budget(const Channel& channel) const {
  const PublishJob* const job = channel.in.job.get();
  if (job == nullptr || job->store == nullptr || !memory_.over_budget()) return false;
  return job->memory.bytes() + (job->spare != nullptr ? job->spare->unwritten.bytes() : 0) >
         result_floor_bytes;
}

void HeldResults::add(const Channel& channel, const proto::Frame& frame) {
  if (!has(channel)) {
    held_.emplace(channel.id, Held{channel.generation, MemoryLease(memory_, MemoryUse::arriving_hop, 0)});
    state_.local->hold_result(channel.id);
  }
  Held& held = held_.at(channel.id);
  held.memory.grow(frame.raw.size());
  held.frames.emplace_back(frame.raw.begin(), frame.raw.end());
}

void HeldResults::drop(uint16_t channel) {
  if (held_.erase(channel) != 0) state_.local->release_result(channel);
}

void HeldResults::pump(const std::function<WaitReason(Channel&, const proto::Frame&)>& take) {
  for (auto next = held_.begin(); next != held_.end();) {
    auto& [id, held] = *next++;
    WaitReason wait = WaitReason::none;
    for (; !held.frames.empty(); held.frames.pop_front()) {
      Channel* const channel = channels_.find(id, held.generation);
      if (channel == nullptr || !channel->end.is_open()) break;
      const proto::Frame frame = proto::whole_frame(held.frames.front());
      // The session's end drops a publish that is not whole.
      if (frame.type != proto::frame_method && channel->in.stage == PublishAssembly::Stage::idle) break;
      wait = take(*channel, frame);
      if (wait != WaitReason::none) break;
      held.memory.shrink(frame.raw.size());
    }
    if (wait == WaitReason::none) {
      drop(id);
    } else {
      host_.wait_for(wait);
      host_.wake_within(held_poll_ms);
    }
  }
}

}  // namespace bellhop
