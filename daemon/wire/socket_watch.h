// SocketWatch: a loop's watch on one descriptor. It can change hands without a system call; to end one
// uv_poll and begin another takes six. One thread: the loop's.
#pragma once

#include <uv.h>

#include <memory>

#include "proto/result.h"

namespace bellhop {

// Must end before its descriptor is closed. It may end inside its own callback.
class SocketWatch {
 public:
  // `events`: UV_READABLE and UV_WRITABLE, or below 0 for a broken socket, which is then watched no longer.
  using Callback = void (*)(void* owner, int events);

  // Error: libuv cannot watch the descriptor.
  Result<void> open(uv_loop_t* loop, int fd);
  bool is_open() const { return state_ != nullptr; }
  void close() { state_.reset(); }

  // Precondition of both: is_open(). A null callback drops events.
  void set_callback(void* owner, Callback callback) {
    state_->owner = owner;
    state_->callback = callback;
  }
  // Costs nothing when the wish is the same as before.
  void want(int events) {
    if (events != state_->events) change(events);
  }

 private:
  struct State {
    int events = 0;
    void* owner = nullptr;
    Callback callback = nullptr;
    uv_poll_t poll{};
  };
  struct Close {
    void operator()(State* state) const;
  };
  void change(int events);

  std::unique_ptr<State, Close> state_;
};

}  // namespace bellhop
