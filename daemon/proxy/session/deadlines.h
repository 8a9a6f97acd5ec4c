// Deadlines: every wait of a session, on its loop's clock. Setting one asks for a tick in time.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "daemon/proxy/context/session_host.h"

namespace bellhop {

enum class Deadline {
  client,        // for the handshake; later for the client's close-ok or the end of its socket
  broker_close,  // for the broker's close-ok
  linger,        // for copies and parks: after a gone client's last publish, and before a close
  rest,          // between a drained session's last answer and its close
  stop,          // for the whole publishes of a session that has to end
  content,       // for returns and a half-sent content, before a close
  pipelines,     // for the pipelines' declarations, before the broker's open-ok is passed on
  reconnect,     // with a spool: the next attempt begins, or a silent broker is given up
  offline,       // with a spool: for the first broker, or for the disk before a close
  count
};

class Deadlines {
 public:
  explicit Deadlines(SessionHost& host) : host_(host) {}

  void set(Deadline which, uint64_t after_ms) {
    due_ms_[index(which)] = host_.now_ms() + after_ms;
    host_.wake_within(after_ms);
  }
  // Does nothing to a deadline that is not set, or comes sooner anyway.
  void shorten(Deadline which, uint64_t after_ms) {
    if (due_ms_[index(which)] > host_.now_ms() + after_ms) set(which, after_ms);
  }
  void clear(Deadline which) { due_ms_[index(which)] = 0; }
  bool is_set(Deadline which) const { return due_ms_[index(which)] != 0; }
  bool is_due(Deadline which) const { return is_set(which) && due_ms_[index(which)] <= host_.now_ms(); }
  // Until the next one that is still ahead; UINT64_MAX if there is none.
  uint64_t next_in_ms() const {
    const uint64_t now_ms = host_.now_ms();
    uint64_t next_ms = UINT64_MAX;
    for (const uint64_t due_ms : due_ms_) {
      if (due_ms > now_ms) next_ms = std::min(next_ms, due_ms - now_ms);
    }
    return next_ms;
  }

 private:
  static constexpr size_t index(Deadline which) { return static_cast<size_t>(which); }

  SessionHost& host_;
  std::array<uint64_t, static_cast<size_t>(Deadline::count)> due_ms_{};  // 0: not set
};

}  // namespace bellhop
