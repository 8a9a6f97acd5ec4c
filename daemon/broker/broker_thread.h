// BrokerThread: a thread with connections of its own to the broker, which can be woken and stopped wherever
// it waits. Only a name lookup under way is waited for. Declare it as its owner's last member.
#pragma once

#include <atomic>
#include <functional>
#include <random>
#include <thread>

#include "daemon/base/backoff.h"
#include "daemon/broker/broker_client.h"

namespace bellhop {

class BrokerThread {
 public:
  using Time = std::chrono::steady_clock::time_point;

  explicit BrokerThread(Backoff backoff) : backoff_(backoff) {}
  ~BrokerThread() { stop(); }

  // Once, before another thread can call anything. Throws if there is no thread.
  void start(std::function<void()> run);
  // Any thread. stop() joins it.
  void stop();
  void wake();
  bool is_stopped() const { return is_stopped_; }

  // The rest is for the thread itself.

  // For BrokerClient::open and for wait(). The latter stays readable until take_wake().
  int stop_fd() const { return stop_.get(); }
  int wake_fd() const { return wake_.get(); }
  // Whether wake() was called since the last time.
  bool take_wake();
  // Until `is_due`, which is asked after each wake(), or the deadline. False: stopped.
  bool wait_until(const std::function<bool()>& is_due, Time deadline = Time::max());
  // Counts one more failure in a row, and returns when to try again.
  Time back_off();
  void forget_failures() { failures_ = 0; }
  // Tries the URLs, from the one that worked last, until `log_in` succeeds. The error has each one's reason.
  Result<std::unique_ptr<BrokerClient>> connect(const config::Broker& broker,
                                                const std::shared_ptr<const TlsContext>& tls,
                                                const std::function<Result<void>(BrokerClient&)>& log_in);

 private:
  const Backoff backoff_;
  FileDescriptor wake_, stop_;  // eventfds
  std::atomic<bool> is_stopped_{false};
  std::minstd_rand random_{std::random_device{}()};
  uint32_t failures_ = 0;
  size_t url_ = 0;
  std::thread thread_;
};

}  // namespace bellhop
