#include "daemon/uploads/uploader.h"

#include <algorithm>

#include "daemon/log/trouble.h"

namespace bellhop {

Uploader::Uploader(Backlogs& spool, StoreBackend& local, std::string folder, const CurrentSnapshot& current)
    : spool_(spool), current_(current), shared_{local, std::move(folder), executor_} {
  spool_.watch_uploads([this](UploadQueue& lane) { wake(lane); });
}

Uploader::~Uploader() {
  spool_.watch_uploads({});
  executor_->post([this] { is_stopped_ = true; });
  if (thread_.joinable()) thread_.join();
}

void Uploader::finish(std::chrono::milliseconds at_most) {
  constexpr std::chrono::milliseconds look_again{20};
  const auto give_up = std::chrono::steady_clock::now() + at_most;
  while ((unseen_wakes_ != 0 || is_getting_on_) && std::chrono::steady_clock::now() < give_up)
    std::this_thread::sleep_for(look_again);
}

void Uploader::wake(UploadQueue& lane) {
  ++unseen_wakes_;
  executor_->post([this, &lane] {
    const auto [route, is_new] = routes_.try_emplace(&lane, lane, shared_);
    if (is_new) turns_.push_back(&route->second);
    route->second.look_again();
    is_getting_on_ = true;
    --unseen_wakes_;
  });
  std::call_once(started_, [this] { thread_ = std::thread(&Uploader::run, this); });
}

void Uploader::run() {
  for (std::chrono::milliseconds wait{0}; !is_stopped_; wait = advance()) executor_->run_within(wait);
  routes_.clear();
  executor_->close();
}

// Gives the time after which it has to run again, also when no store answers.
std::chrono::milliseconds Uploader::advance() {
  constexpr std::chrono::milliseconds busy_wait{200}, idle_wait{3'600'000};
  const auto snapshot = current_.get();
  std::chrono::milliseconds wait = idle_wait;
  bool is_getting_on = false;
  std::list<RouteUploads*> served;
  for (auto next = turns_.begin(); next != turns_.end();) {
    const auto turn = next++;
    RouteUploads& route = **turn;
    if (!route.is_busy()) continue;
    const uint64_t starts = route.starts();
    const Result<bool> has_more = route.advance(*snapshot);
    if (!has_more)
      tell_trouble("spool uploads", "", "the spool's disk fails, so uploads wait",
                   {{"reason", has_more.error()}});
    wait = std::min(wait, has_more && has_more.value() ? std::chrono::milliseconds(0) : busy_wait);
    if (has_more && route.is_busy() && !route.is_failing()) is_getting_on = true;
    if (route.starts() != starts) served.splice(served.end(), turns_, turn);
  }
  turns_.splice(turns_.end(), served);
  is_getting_on_ = is_getting_on;
  return wait;
}

}  // namespace bellhop
