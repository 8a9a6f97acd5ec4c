#include "daemon/proxy/context/wait_account.h"

#include <algorithm>

#include "daemon/base/fixed_wait.h"
#include "daemon/log/trouble.h"

namespace bellhop {

namespace {

const uint64_t long_wait_ms = fixed_wait_ms("long_wait", 10000);
constexpr uint64_t wait_refresh_ms = 500, wait_reminder_ms = 30000;
constexpr const char* trouble_long_wait = "long wait";

std::string trouble_subject(const WaitSubject& subject) {
  return subject.kind_name() + ("/" + subject.awaited.text()) + "/" + subject.queue;
}

LogFields about_wait(const SessionState& state, const WaitSubject& subject) {
  return state.who(
      {{"kind", subject.kind_name()}, if_known("queue", subject.queue), {"for", subject.awaited.text()}});
}

}  // namespace

void WaitAccount::begin(uint64_t now_ms) {
  previous_ms_ = std::exchange(now_ms_, now_ms);
  next_ms_ = UINT64_MAX;
  stuck_before_ = std::exchange(stuck_, {});
}

void WaitAccount::add(const WaitSubject& subject, uint64_t since_ms, uint64_t count,
                      const std::string& reason, uint64_t behind) {
  const uint64_t waited_ms = age_ms(since_ms);
  if (is_long(since_ms)) waits_[subject].add({count, waited_ms, reason, behind});
  next_ms_ = std::min(next_ms_, std::max(long_wait_ms - std::min(waited_ms, long_wait_ms), wait_refresh_ms));
}

bool WaitAccount::is_long(uint64_t since_ms) const {
  return age_ms(since_ms) >= long_wait_ms;
}

void WaitAccount::add_stuck(const WaitSubject& subject, Place place, uint64_t progress, uint64_t count,
                            std::optional<uint32_t> began_ms) {
  Stuck stuck{progress, began_ms ? now_ms_ - std::min(age_ms(*began_ms), age_ms(previous_ms_)) : now_ms_};
  if (const auto known = stuck_before_.find(place);
      known != stuck_before_.end() && known->second.progress == progress)
    stuck = known->second;
  stuck_[place] = stuck;
  add(subject, stuck.since_ms, count);
}

void WaitAccount::end(SessionHost& host) {
  if (!waits_.empty() || !logged_.empty()) {
    state_.meter.set_long_waits(waits_);
    log_changes();
    waits_.clear();
    waiting_channels_.clear();
  }
  state_.meter.given_up.clear();
  if (has_any()) host.wake_within(next_ms_);
}

void WaitAccount::log_changes() {
  std::erase_if(logged_, [this](const auto& each) {
    if (waits_.contains(each.first)) return false;
    const bool is_given_up = state_.meter.given_up.includes(each.first, each.second.channels);
    trouble_over(trouble_long_wait, trouble_subject(each.first),
                 is_given_up ? "gave up waiting" : "no longer waiting", about_wait(state_, each.first));
    return true;
  });
  for (const auto& [subject, wait] : waits_) {
    const auto [logged, is_new] = logged_.try_emplace(subject);
    logged->second.channels = std::move(waiting_channels_[subject]);
    if (!is_new && now_ms_ < logged->second.at_ms + wait_reminder_ms) continue;
    logged->second.at_ms = now_ms_;
    tell_trouble(trouble_long_wait, trouble_subject(subject), "still waiting",
                 about_wait(state_, subject)
                     .add({{"count", wait.count},
                           {"waited_seconds", wait.age_ms / 1000},
                           if_known("reason", wait.reason)}));
  }
}

}  // namespace bellhop
