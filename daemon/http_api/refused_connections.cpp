#include "daemon/http_api/refused_connections.h"

#include <sys/socket.h>

#include <utility>

namespace bellhop {

void RefusedConnections::keep(FileDescriptor fd) {
  ::shutdown(fd.get(), SHUT_WR);
  if (kept_.size() == count_max) kept_.pop_front();
  kept_.push_back({std::move(fd), alarms_.now_ms() + kept_ms});
  if (!due_.is_set()) due_.set(kept_ms);
}

void RefusedConnections::close_due() {
  const uint64_t now_ms = alarms_.now_ms();
  while (!kept_.empty() && kept_.front().due_ms <= now_ms) kept_.pop_front();
  if (!kept_.empty()) due_.set(kept_.front().due_ms - now_ms);
}

}  // namespace bellhop
