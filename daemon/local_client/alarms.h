// Alarms: any number of deadlines on one uv_timer. An Alarm rings once, unless it is set again. It can be
// destroyed at any time, also while it rings. One thread: the loop's.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "daemon/os/uv_handle.h"

namespace bellhop {

class Alarm;

class Alarms {
 public:
  explicit Alarms(uv_loop_t* loop) : loop_(loop), timer_(loop, [this] { ring(); }) {}
  Alarms(const Alarms&) = delete;
  Alarms& operator=(const Alarms&) = delete;
  // Lets the loop end. Nothing rings afterwards.
  void close() { timer_.close(); }
  uint64_t now_ms() const { return uv_now(loop_); }

 private:
  friend class Alarm;
  using Entries = std::multimap<uint64_t, Alarm*>;
  void arm();
  void ring();

  uv_loop_t* const loop_;
  Timer timer_;
  Entries entries_;
  uint64_t armed_ms_ = 0;  // 0: the timer rests
};

class Alarm {
 public:
  Alarm(Alarms& alarms, std::function<void()> rings) : alarms_(alarms), rings_(std::move(rings)) {}
  ~Alarm() { clear(); }
  Alarm(const Alarm&) = delete;
  Alarm& operator=(const Alarm&) = delete;

  void set(uint64_t after_ms);
  void clear();
  bool is_set() const { return entry_.has_value(); }
  // Of the loop's clock. Precondition: is_set().
  uint64_t due_ms() const { return entry_.value()->first; }

 private:
  friend class Alarms;
  Alarms& alarms_;
  const std::function<void()> rings_;
  std::optional<Alarms::Entries::iterator> entry_;
};

}  // namespace bellhop
