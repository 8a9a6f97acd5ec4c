#include "daemon/broker/lockout.h"

#include <utility>

namespace bellhop {

void Lockout::note_unreachable(std::string reason) {
  const std::lock_guard lock(mutex_);
  unreachable_ = std::move(reason);
}

void Lockout::note_reached() {
  const std::lock_guard lock(mutex_);
  unreachable_.clear();
}

void Lockout::note_refused(std::string reason) {
  const std::lock_guard lock(mutex_);
  refused_ = std::move(reason);
}

void Lockout::note_refused_clients(std::string which) {
  const std::lock_guard lock(mutex_);
  if (!refused_.empty()) refused_clients_ = std::move(which);
}

void Lockout::suspect() {
  const std::lock_guard lock(mutex_);
  is_suspected_ = true;
}

void Lockout::clear() {
  const std::lock_guard lock(mutex_);
  unreachable_.clear();
  refused_.clear();
  refused_clients_.clear();
  is_suspected_ = false;
}

Lockout::Cause Lockout::cause() const {
  const std::lock_guard lock(mutex_);
  if (!unreachable_.empty()) return {"no broker can be reached", unreachable_};
  return {refused_.empty() ? "" : "the broker refuses bellhop's login", refused_, !refused_.empty(),
          refused_clients_};
}

bool Lockout::is_refused() const {
  const std::lock_guard lock(mutex_);
  return !refused_.empty();
}

bool Lockout::take_check() {
  const std::lock_guard lock(mutex_);
  return std::exchange(is_suspected_, false) || !unreachable_.empty() || !refused_.empty();
}

Lockout& lockout() {
  static auto* const kept = new Lockout;  // a thread may outlive main()
  return *kept;
}

}  // namespace bellhop
