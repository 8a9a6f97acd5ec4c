#include "daemon/broker/broker_thread.h"

#include <poll.h>
#include <sys/eventfd.h>

#include "daemon/broker/blocking_connect.h"
#include "proto/text.h"

namespace bellhop {

void BrokerThread::start(std::function<void()> run) {
  wake_ = FileDescriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  stop_ = FileDescriptor(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  thread_ = std::thread(std::move(run));
}

void BrokerThread::stop() {
  is_stopped_ = true;
  if (stop_.is_open()) ::eventfd_write(stop_.get(), 1);
  if (thread_.joinable()) thread_.join();
}

void BrokerThread::wake() {
  if (wake_.is_open()) ::eventfd_write(wake_.get(), 1);
}

bool BrokerThread::take_wake() {
  eventfd_t count = 0;
  return ::eventfd_read(wake_.get(), &count) == 0;
}

bool BrokerThread::wait_until(const std::function<bool()>& is_due, Time deadline) {
  // The process may have had no descriptor left.
  const uint64_t ms_max = wake_.is_open() && stop_.is_open() ? poll_ms_max : 100;
  while (!is_stopped_ && !is_due() && Time::clock::now() < deadline) {
    pollfd waits[] = {{wake_.get(), POLLIN, 0}, {stop_.get(), POLLIN, 0}};
    ::poll(waits, std::size(waits), static_cast<int>(std::min(poll_ms_until(deadline), ms_max)));
    take_wake();
  }
  return !is_stopped_;
}

BrokerThread::Time BrokerThread::back_off() {
  return Time::clock::now() + std::chrono::milliseconds(backoff_.wait_ms(++failures_, random_));
}

Result<std::unique_ptr<BrokerClient>> BrokerThread::connect(
    const config::Broker& broker, const std::shared_ptr<const TlsContext>& tls,
    const std::function<Result<void>(BrokerClient&)>& log_in) {
  std::vector<std::string> reasons;
  for (size_t i = 0; i < broker.urls.size() && !is_stopped_; ++i) {
    url_ = (url_ + (i == 0 ? 0 : 1)) % broker.urls.size();
    auto client = BrokerClient::open(broker, broker.urls[url_], tls, stop_fd());
    const Result<void> logged_in = client ? log_in(*client.value()) : Error{client.error()};
    if (logged_in) return client;
    reasons.push_back(broker.urls[url_].shown + ": " + logged_in.error());
  }
  return Error{joined(reasons, "; ")};
}

}  // namespace bellhop
