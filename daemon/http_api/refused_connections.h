// RefusedConnections: connections that a full door has answered with 503, kept open for a moment. Many
// clients send a request's head and body apart, and read only afterwards. After a close their second write
// would fail, and they would never see the answer. One thread: the door's.
#pragma once

#include <deque>

#include "daemon/local_client/alarms.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

class RefusedConnections {
 public:
  static constexpr uint64_t kept_ms = 1000;
  static constexpr size_t count_max = 256;  // beyond that, the oldest is closed early

  explicit RefusedConnections(Alarms& alarms) : alarms_(alarms), due_(alarms, [this] { close_due(); }) {}
  // Its answer is written. Nothing is read from it.
  void keep(FileDescriptor fd);

 private:
  struct Kept {
    FileDescriptor fd;
    uint64_t due_ms;
  };
  void close_due();

  Alarms& alarms_;
  std::deque<Kept> kept_;  // the oldest first
  Alarm due_;
};

}  // namespace bellhop
