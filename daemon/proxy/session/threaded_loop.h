// ThreadedLoop: a session's place on a LoopThread, which it shares with other sessions.
#pragma once

#include <memory>
#include <utility>

#include "daemon/os/loop_thread.h"
#include "daemon/proxy/session/session_loop.h"

namespace bellhop {

class ThreadedLoop final : public SessionLoop {
 public:
  // Any thread. The clock is the field that uv_now() returns.
  explicit ThreadedLoop(std::shared_ptr<LoopThread> thread)
      : SessionLoop(thread->loop()->time), thread_(std::move(thread)) {}

  uint64_t idle_tick_ms() const override;
  std::shared_ptr<Executor> open_mailbox(std::function<void()> after) override;
  void open_timer(std::function<void()> expired) override;
  void start_timer(uint64_t after_ms) override { timer_.start(after_ms); }
  void close() override;
  std::unique_ptr<Socket> make_socket(FileDescriptor fd, std::unique_ptr<TlsStream> tls) override;
  Result<void> start(Link& link, Poll watch) override {
    return link.start(thread_->loop(), std::move(watch));
  }
  Connecting connect(const Search& search, Connector::Done done) override;

 private:
  const std::shared_ptr<LoopThread> thread_;
  std::shared_ptr<Mailbox> mailbox_;
  Timer timer_;
};

}  // namespace bellhop
