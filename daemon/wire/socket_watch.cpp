#include "daemon/wire/socket_watch.h"

#include <string>

namespace bellhop {

Result<void> SocketWatch::open(uv_loop_t* loop, int fd) {
  auto state = std::make_unique<State>();
  if (const int error = uv_poll_init(loop, &state->poll, fd); error != 0)
    return Error{std::string("cannot watch a socket: ") + uv_strerror(error)};
  state->poll.data = state.get();
  state_.reset(state.release());
  return {};
}

// The descriptor leaves the loop's epoll set at once. libuv needs the memory until its callback.
void SocketWatch::Close::operator()(State* state) const {
  uv_close(reinterpret_cast<uv_handle_t*>(&state->poll),
           [](uv_handle_t* poll) { delete static_cast<State*>(poll->data); });
}

void SocketWatch::change(int events) {
  state_->events = events;
  uv_poll_start(&state_->poll, events, [](uv_poll_t* poll, int status, int ready) {
    State& state = *static_cast<State*>(poll->data);
    if (status < 0) state.events = 0;
    if (state.callback != nullptr) state.callback(state.owner, status < 0 ? status : ready);
  });
}

}  // namespace bellhop
