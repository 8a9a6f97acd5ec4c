#include "daemon/spool/forward/strays.h"

#include "daemon/base/fixed_wait.h"

namespace bellhop {

namespace {

uint64_t stray_grace_ms() {
  static const uint64_t grace_ms = fixed_wait_ms("stray", 30'000);
  return grace_ms;
}

// After 1.5 s, 8 s and 30 s.
uint64_t next_scouting_ms(uint64_t now_ms) {
  const uint64_t grace_ms = stray_grace_ms();
  for (const uint64_t at_ms : {grace_ms / 20, grace_ms * 4 / 15}) {
    if (at_ms > now_ms) return at_ms;
  }
  return grace_ms;
}

}  // namespace

bool Strays::is_in_grace(uint64_t now_ms) {
  return now_ms < stray_grace_ms();
}

void Strays::keep(uint64_t id, const std::string& address, uint64_t now_ms) {
  ids_.insert(id);
  const auto [scout, is_new] = scouts_.try_emplace(address, id);
  if (is_new) groups_.emplace(id, Group{address});
  if (is_new || scout->second != id) ++without_queue_;
  if (scout->second == id)
    due_.emplace(next_scouting_ms(now_ms), id);
  else
    groups_.at(scout->second).followers.push_back(id);
}

void Strays::remove(uint64_t id, uint64_t now_ms) {
  if (ids_.erase(id) == 0) return;
  for (const uint64_t follower : take_followers(id)) due_.emplace(now_ms, follower);
}

std::vector<uint64_t> Strays::take_followers(uint64_t id) {
  auto group = groups_.extract(id);
  if (!group) return {};
  std::vector<uint64_t>& followers = group.mapped().followers;
  scouts_.erase(group.mapped().address);
  without_queue_ -= 1 + followers.size();
  std::erase_if(followers, [this](uint64_t each) { return !ids_.contains(each); });
  return std::move(followers);
}

}  // namespace bellhop
