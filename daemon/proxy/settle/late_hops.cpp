#include "daemon/proxy/settle/late_hops.h"

#include <algorithm>

#include "daemon/base/fixed_wait.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/settle/resends.h"

namespace bellhop {

namespace {

bool hops_apart(const SessionState& state, const Input& input) {
  return state.shared.steps_hopping_apart.has(std::hash<std::string>{}(input.plan->step));
}

}  // namespace

bool may_overtake_hop(const SessionState& state, const Channel& channel, const Input& input) {
  constexpr size_t bare_acks_max = 1024;  // a worker that sends so many and no hop makes none
  if (input.plan->advance != config::Advance::publish || input.plan->step.empty() || state.local != nullptr ||
      channel.revoked.queue_of(input.tag) != nullptr)
    return false;
  return input.run->is_planned || hops_apart(state, input) ||
         (!channel.hops.come_here && (!input.run->is_last || input.run->has_caller) &&
          (channel.hops.newest_tag != 0 || channel.inputs.acked_early_count() < bare_acks_max));
}

void note_hop_begun(Channel& channel, const Input& input, uint64_t now_ms) {
  channel.hops.newest_tag = std::max(channel.hops.newest_tag, input.tag);
  channel.hops.newest_ms = now_ms;
  if (channel.hops.bare_ack_tag == input.tag) channel.hops.bare_ack_tag = 0;
}

LateHopWait late_hop_wait(const SessionState& state, const SessionHost& host, const Channel& channel,
                          const Input& input) {
  constexpr uint64_t ack_ms = 250;
  static const uint64_t copy_ms = fixed_wait_ms("late_hop", 3000);
  uint64_t since_ms = input.run->acked_ms;
  if (input.tag > channel.hops.newest_tag)
    since_ms = channel.inputs.count_of(InputState::awaits_hop) != 0
                   ? host.now_ms()
                   : std::max(since_ms, channel.hops.newest_ms);
  const bool ends_runs = channel.hops.bare_ack_tag != 0 ||
                         state.shared.acknowledged_steps.has(std::hash<std::string>{}(input.plan->queue));
  if (!ends_runs) return {since_ms + ack_ms, since_ms + copy_ms, since_ms + ack_ms};
  // Two threads race for most acks of such a step, and the broker keeps an input more safely than a copy
  // does.
  // But a worker without other deliveries would stand still.
  const bool races =
      channel.tags.client_unsettled() > (input.state == InputState::with_worker ? 1U : 0U) &&
      state.shared.steps_with_publishing_connections.has(std::hash<std::string>{}(input.plan->step));
  return {since_ms + (races ? Resends::overtaken_ms : 0), since_ms + copy_ms,
          since_ms + (hops_apart(state, input) ? Resends::overtaken_ms : 0)};
}

}  // namespace bellhop
