#include "daemon/proxy/copies/renewals.h"

#include "daemon/log/trouble.h"
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

void Renewals::begin(std::shared_ptr<ClaimRenewal>& owner, std::shared_ptr<const Snapshot> snapshot,
                     std::string key, ClaimHeaders known, std::shared_ptr<ClaimStore> target,
                     ClaimRenewal::Done done, Buffer* payload) {
  const auto renewal = std::make_shared<ClaimRenewal>(std::move(snapshot), state_.shared.store_places,
                                                      std::move(key), std::move(known), std::move(target),
                                                      executor_, host_.now_ms(), std::move(done));
  owner = renewal;
  renewal->payload = payload;
  if (!renewal->needs_store()) return renewal->start();
  waiting_.emplace_back(renewal);
}

bool Renewals::pump() {
  if (waiting_.empty() && running_.empty()) return false;
  std::erase_if(running_, [](const auto& each) { return each.expired(); });
  bool has_started = false;
  while (!waiting_.empty() && running_.size() < state_.config().limits.transfers_per_session) {
    const auto renewal = waiting_.front().lock();
    waiting_.pop_front();
    if (renewal == nullptr) continue;
    running_.emplace_back(renewal);
    renewal->start();
    has_started = true;
  }
  return check_silence() || has_started;
}

const ClaimStore* Renewals::busy_store() const {
  for (const auto& each : running_) {
    if (const auto renewal = each.lock()) return renewal->store();
  }
  return nullptr;
}

// A store that hangs reports no error. A renewal that waits for its turn stalls when all that run have.
// True: one was given up.
bool Renewals::check_silence() {
  const uint64_t now_ms = host_.now_ms();
  host_.wait_for(WaitReason::renewal);
  if (now_ms < next_check_ms_) return false;
  next_check_ms_ = now_ms + rule_of(WaitReason::renewal).poll_ms;
  bool has_given_up = false;
  uint64_t all_silent_ms = UINT64_MAX;
  for (const auto* const renewals : {&running_, &waiting_}) {
    for (const auto& each : *renewals) {
      const auto renewal = each.lock();
      if (renewal == nullptr) continue;
      uint64_t silent_ms = renewal->silent_ms(now_ms);
      all_silent_ms = std::min(all_silent_ms, silent_ms);
      if (renewals == &waiting_ && !renewal->is_stalled) silent_ms = all_silent_ms;
      if (silent_ms < stalled_after_ms) continue;
      if (!std::exchange(renewal->is_stalled, true))
        tell_trouble("silent store", "", "a hop waits for a store that does not answer", state_.who());
      if (silent_ms < state_.config().hold_max_ms) continue;
      renewal->give_up();
      has_given_up = true;
    }
  }
  return has_given_up;
}

}  // namespace bellhop
