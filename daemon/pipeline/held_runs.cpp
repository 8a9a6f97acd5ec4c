#include "daemon/pipeline/held_runs.h"

#include <algorithm>
#include <functional>

namespace bellhop {

namespace {

// A publisher may give all its messages one run id. More of them would only make each search longer.
constexpr size_t holds_of_place_max = 16;

uint64_t key_of_place(const HeldRuns::Place& place) {
  return std::hash<std::string_view>{}(place.run) + place.position;
}

}  // namespace

HeldRuns::Hop::Hop(HeldRuns& runs, const Place& place, std::string_view message_id)
    : runs_(runs), key_(key_of_place(place)), message_hash_(std::hash<std::string_view>{}(message_id)) {
  set(HopState::under_way);
}

HeldRuns::Hop::~Hop() {
  if (state_ == HopState::under_way) set(HopState::none);
}

void HeldRuns::Hop::refuse_for_now() {
  set(HopState::refused_for_now);
}

void HeldRuns::Hop::set(HopState state) {
  state_ = state;
  const std::lock_guard lock(runs_.mutex_);
  const auto [begin, end] = runs_.holds_.equal_range(key_);
  const auto has_its_id = [this](const auto& each) { return each.second->message_hash_ == message_hash_; };
  const bool is_of_all = std::none_of(begin, end, has_its_id);
  for (auto each = begin; each != end; ++each) {
    if (is_of_all || has_its_id(*each)) each->second->hop_state_ = state;
  }
}

HeldRuns::Hold::Hold(HeldRuns& runs, const Place& place, std::string_view message_id)
    : runs_(runs), key_(key_of_place(place)), message_hash_(std::hash<std::string_view>{}(message_id)) {
  const std::lock_guard lock(runs_.mutex_);
  if (runs_.holds_.count(key_) < holds_of_place_max) runs_.holds_.emplace(key_, this);
}

HeldRuns::Hold::~Hold() {
  const std::lock_guard lock(runs_.mutex_);
  const auto [begin, end] = runs_.holds_.equal_range(key_);
  const auto own = std::find_if(begin, end, [this](const auto& each) { return each.second == this; });
  if (own != end) runs_.holds_.erase(own);
}

bool HeldRuns::holds_only_others(const Place& place, std::string_view message_id) const {
  const uint64_t hash = std::hash<std::string_view>{}(message_id);
  const std::lock_guard lock(mutex_);
  const auto [begin, end] = holds_.equal_range(key_of_place(place));
  return begin != end &&
         std::none_of(begin, end, [hash](const auto& each) { return each.second->message_hash_ == hash; });
}

void HeldRuns::note_hop(const Place& place) {
  const std::lock_guard lock(mutex_);
  const auto [begin, end] = holds_.equal_range(key_of_place(place));
  for (auto each = begin; each != end; ++each) each->second->has_hopped_ = true;
}

}  // namespace bellhop
