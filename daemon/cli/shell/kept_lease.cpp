#include "daemon/cli/shell/kept_lease.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace bellhop {

using std::chrono::milliseconds;

namespace {

constexpr milliseconds retry_pause{200}, time_to_settle{5000}, wait_max{60'000};

}  // namespace

KeptLease::KeptLease(std::string socket, const std::string& id, uint64_t lease_ms)
    : socket_(std::move(socket)),
      path_("/v1/leases/" + id),
      lease_(lease_ms),
      due_(Clock::now()),
      ends_(due_ + lease_) {}

KeptLease::State KeptLease::keep() {
  const auto now = Clock::now();
  if (now < due_) return State::held;
  if (is_last_) return State::running_out;
  if (now >= ends_) return State::lost;
  const DoorAnswer answer =
      ask({.target = "/extend?lease=" + std::to_string(lease_.count()) + "ms",
           .within_ms = static_cast<uint64_t>(std::chrono::ceil<milliseconds>(ends_ - now).count())});
  if (answer.status == 410) return State::lost;
  if (answer.status != 204) {
    due_ = now + retry_pause;
    return State::held;
  }
  const milliseconds granted{std::strtoll(answer.header("bellhop-lease-ms").c_str(), nullptr, 10)};
  ends_ = now + granted;
  is_last_ = granted < lease_;
  due_ = is_last_ ? ends_ - std::min(granted / 2, time_to_settle) : now + granted / 3;
  return State::held;
}

int KeptLease::due_in_ms() const {
  const auto left = std::chrono::ceil<milliseconds>(due_ - Clock::now());
  return static_cast<int>(std::clamp(left, milliseconds{0}, wait_max).count());
}

DoorAnswer KeptLease::ask(DoorRequest request) const {
  request.target = path_ + request.target;
  return ask_door(socket_, request);
}

}  // namespace bellhop
