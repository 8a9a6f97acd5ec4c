#include "daemon/log/log_queue.h"

#include <pthread.h>
#include <spdlog/details/log_msg.h>
#include <unistd.h>

#include <condition_variable>
#include <mutex>
#include <utility>

#include "daemon/base/signals_blocked.h"
#include "daemon/base/write_fully.h"

namespace bellhop {

namespace {

constexpr size_t kept_bytes_max = 16 * 1024;  // of a buffer that was needed once
constexpr size_t stack_bytes = 128 * 1024;
// A wake-up for each line costs more than the line. So while many come, the thread lets them gather.
constexpr size_t busy_lines_per_s = 50;
constexpr std::chrono::milliseconds gather_max{20};
constexpr size_t gathered_bytes_max = 8 * 1024;

}  // namespace

struct LogQueue::State {
  int fd;
  LogFormat format;
  pthread_t thread{};
  std::mutex mutex;  // all below
  std::condition_variable filled, written;
  std::string queue;
  size_t queued_lines = 0;
  uint64_t dropped = 0;
  uint64_t dropped_told = 0;
  bool has_thread = false;
  bool writing = false;
  bool gathering = false;
  bool ended = false;
};

LogQueue::LogQueue(int fd, LogFormat format) : state_(new State) {
  state_->fd = fd;
  state_->format = std::move(format);
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, stack_bytes);
  const SignalsBlocked blocked;
  auto* const shared = new std::shared_ptr<State>(state_);
  const auto main = [](void* raw) -> void* {
    pthread_setname_np(pthread_self(), "log");
    const std::unique_ptr<std::shared_ptr<State>> state(static_cast<std::shared_ptr<State>*>(raw));
    write_lines(*state);
    return nullptr;
  };
  state_->has_thread = pthread_create(&state_->thread, &attributes, main, shared) == 0;
  if (!state_->has_thread) delete shared;
  pthread_attr_destroy(&attributes);
}

LogQueue::~LogQueue() {
  std::unique_lock<std::mutex> lock(state_->mutex);
  if (!state_->has_thread) return;
  state_->ended = true;
  const bool may_be_stuck = state_->writing;
  lock.unlock();
  state_->filled.notify_one();
  // Left alone, the thread would free the state while the process's exit takes the libraries down.
  if (may_be_stuck) {
    pthread_detach(state_->thread);
  } else {
    pthread_join(state_->thread, nullptr);
  }
}

void LogQueue::log(const spdlog::details::log_msg& message) {
  const std::string_view line(message.payload.data(), message.payload.size());
  std::unique_lock<std::mutex> lock(state_->mutex);
  if (!state_->has_thread) {  // the process could not even start a thread: better slow than silent
    if (!write_fully(state_->fd, std::string(line) + '\n')) state_->dropped++;
    return;
  }
  if (state_->queue.size() + line.size() >= queue_bytes_max) {
    state_->dropped++;
    return;
  }
  state_->queue.append(line).push_back('\n');
  state_->queued_lines++;
  if (message.level >= spdlog::level::warn || state_->queue.size() >= gathered_bytes_max)
    state_->gathering = false;
  if (state_->writing || state_->gathering) return;
  lock.unlock();  // the thread needs it as soon as it wakes up
  state_->filled.notify_one();
}

void LogQueue::write_lines(const std::shared_ptr<State>& state) {
  std::string text;
  auto second_began = std::chrono::steady_clock::now();
  size_t lines_since = 0;
  bool was_busy = false;  // in the second before
  std::unique_lock<std::mutex> lock(state->mutex);
  while (true) {
    state->filled.wait(lock, [&] { return !state->queue.empty() || state->ended; });
    if (state->ended) return;
    text.clear();
    if (text.capacity() > kept_bytes_max) text.shrink_to_fit();
    text.swap(state->queue);
    const size_t lines = std::exchange(state->queued_lines, 0);
    lines_since += lines;
    const uint64_t dropped = state->dropped, told_before = state->dropped_told;
    if (dropped != told_before) {
      // They would have come between what is in `text` and what is queued from now on.
      text +=
          state->format.line(spdlog::level::warn, "log lines dropped",
                             {{"count", dropped - told_before}, {"reason", "nobody read them fast enough"}});
      text += '\n';
      state->dropped_told = dropped;
    }
    state->writing = true;
    lock.unlock();
    const bool whole = write_fully(state->fd, text).ok();
    lock.lock();
    state->writing = false;
    if (!whole) {  // the disk is full, or the reader is gone: it is told when it can be
      state->dropped += lines;
      state->dropped_told = told_before;
    }
    if (!state->queue.empty()) continue;
    state->written.notify_all();
    if (const auto now = std::chrono::steady_clock::now(); now - second_began > std::chrono::seconds(1)) {
      second_began = now;
      was_busy = std::exchange(lines_since, 0) > busy_lines_per_s;
    }
    state->gathering = was_busy || lines_since > busy_lines_per_s;
    state->filled.wait_for(lock, gather_max, [&] { return !state->gathering || state->ended; });
    state->gathering = false;
  }
}

bool LogQueue::finish(std::chrono::milliseconds at_most) {
  std::unique_lock<std::mutex> lock(state_->mutex);
  state_->gathering = false;
  state_->filled.notify_one();
  return state_->written.wait_for(lock, at_most, [&] { return state_->queue.empty() && !state_->writing; });
}

uint64_t LogQueue::dropped() const {
  const std::lock_guard<std::mutex> lock(state_->mutex);
  return state_->dropped;
}

}  // namespace bellhop
