// The product's own Session on a simulated loop. The stories and the rigs all run their sessions this way, so
// no test has a turn of its own.
#pragma once

#include <deque>
#include <mutex>

#include "daemon/proxy/session/session.h"
#include "test/unit/daemon/proxy/handshake_frames.h"
#include "test/unit/daemon/proxy/model_wire.h"

namespace bellhop::test {

// Runs tasks when a test says so, in the order posted.
class TaskQueue : public Executor {
 public:
  void post(PostedTask task) override {
    const std::lock_guard lock(mutex_);
    if (is_closed_) return;
    tasks_.push_back(std::move(task));
    if (on_post) on_post();
  }
  // False: there was none.
  bool run() {
    Tasks tasks = take();
    for (PostedTask& task : tasks) {
      if (!is_closed_) task();
    }
    return !tasks.empty();
  }
  void close() {
    is_closed_ = true;
    take();
  }
  bool is_closed() const { return is_closed_; }

  std::function<void()> on_post;  // on the caller's thread

 private:
  using Tasks = std::deque<PostedTask>;
  Tasks take() {
    const std::lock_guard lock(mutex_);
    return std::exchange(tasks_, {});
  }

  std::mutex mutex_;
  Tasks tasks_;
  std::atomic<bool> is_closed_{false};
};

namespace model {

class Loop;

// A session's search for a broker. The session owns it, and ends it to cancel the search.
struct BrokerSearch {
  // `greeting` is what the broker has said so far. The caller of these two holds a share in the search.
  void succeed(std::shared_ptr<Wire> wire, Buffer greeting = {}) const;
  void fail() const { done(Error{"no broker answers"}); }

  Loop& loop;
  const config::BrokerUrl& url;
  bool has_one_round;
  uint64_t due_ms;  // broker.connect_timeout
  Connector::Done done;
};

class Loop final : public SessionLoop {
 public:
  // It must not answer before it returns.
  using OnSearch = std::function<void(const std::weak_ptr<BrokerSearch>&)>;

  Loop(Clock& clock, std::shared_ptr<Wire> client, OnSearch on_search)
      : SessionLoop(clock.now_ms), clock_(clock), on_search_(std::move(on_search)) {
    wires_.push_back(std::move(client));
  }

  // Runs a batch of the mailbox, and the turn behind it. False: there was no task.
  bool run_tasks() const {
    if (!tasks->run()) return false;
    if (!tasks->is_closed()) after_tasks_();
    return true;
  }
  // Runs all tasks and events for which no time has to pass.
  void settle() const {
    do {
      while (clock_.has_due_event()) clock_.advance();
    } while (run_tasks());
  }
  // Makes each task an event of the clock. No other thread may post then.
  void run_tasks_by_clock() {
    tasks->on_post = [this] {
      clock_.after(0, [this, queue = tasks] {
        if (!queue->is_closed()) run_tasks();
      });
    };
    tasks->on_post();
  }
  // The process ends: the sockets close, and the session's parts go without another word.
  void kill() {
    for (const auto& wire : wires_) wire->close();
    tasks->close();
    timer_->starts++;
    std::exchange(timer_->expired, {});
  }

  const std::shared_ptr<TaskQueue> tasks = std::make_shared<TaskQueue>();
  uint64_t idle_ms = 5000;

 private:
  friend struct BrokerSearch;
  struct ModelTimer {
    std::function<void()> expired;
    uint64_t starts = 0;
  };

  uint64_t idle_tick_ms() const override { return idle_ms; }
  std::shared_ptr<Executor> open_mailbox(std::function<void()> after) override {
    after_tasks_ = std::move(after);
    return tasks;
  }
  void open_timer(std::function<void()> expired) override { timer_->expired = std::move(expired); }
  void start_timer(uint64_t after_ms) override {
    if (tasks->is_closed()) return;
    clock_.set_timer(after_ms, [timer = timer_, start = ++timer_->starts] {
      if (timer->starts == start) timer->expired();
    });
  }
  void close() override {
    tasks->close();
    timer_->starts++;
    clock_.after(0, [timer = timer_] { std::exchange(timer->expired, {}); });
  }
  std::unique_ptr<Socket> make_socket(FileDescriptor, std::unique_ptr<TlsStream>) override {
    return wires_.back()->make_socket();
  }
  Result<void> start(Link& link, Poll) override { return link.start(nullptr); }
  Connecting connect(const Search& search, Connector::Done done) override {
    const config::Broker& broker = search.snapshot.config->broker;
    auto made = std::make_shared<BrokerSearch>(
        BrokerSearch{*this, search.only_url != nullptr ? *search.only_url : broker.urls.front(),
                     search.has_one_round, clock_.now_ms + broker.connect_timeout_ms, std::move(done)});
    on_search_(made);
    return made;
  }

  Clock& clock_;
  const OnSearch on_search_;
  std::vector<std::shared_ptr<Wire>> wires_;  // the last one is the next socket
  std::function<void()> after_tasks_;
  const std::shared_ptr<ModelTimer> timer_ = std::make_shared<ModelTimer>();
};

inline void BrokerSearch::succeed(std::shared_ptr<Wire> wire, Buffer greeting) const {
  loop.wires_.push_back(std::move(wire));
  done(Connected{FileDescriptor(), &url, nullptr, std::move(greeting)});
}

// A session with its client's wire. It begins with its loop's first tasks.
class HostedSession {
 public:
  HostedSession(Clock& clock, Shared& shared, uint64_t id, std::shared_ptr<Wire> client,
                Loop::OnSearch on_search, const config::TcpListen* tcp = nullptr)
      : HostedSession(shared, id, std::make_unique<Loop>(clock, std::move(client), std::move(on_search)),
                      tcp) {}
  ~HostedSession() { kill(); }

  void kill() {
    if (Relay* const relay = session.lifecycle().relay(); relay != nullptr && relay->late() == nullptr)
      relay->abandon();
    loop.kill();
    has_ended = true;
  }

  bool has_ended = false;
  std::function<void()> on_end = [] {};
  Loop& loop;
  Session session;

 private:
  HostedSession(Shared& shared, uint64_t id, std::unique_ptr<Loop> made, const config::TcpListen* tcp)
      : loop(*made),
        session({shared,
                 std::move(made),
                 {FileDescriptor(), tcp, nullptr, "unix uid=1"},
                 id,
                 "",
                 [this](uint64_t) {
                   has_ended = true;
                   on_end();
                 }}) {}
};

}  // namespace model

}  // namespace bellhop::test
