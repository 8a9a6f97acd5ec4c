// Sessions: all of them, their loops and their limits. Main thread; what a session's thread says (it ended)
// comes through EndedSessions.
//
// A session outlives its client or its broker while it still has publishes. It forwards each publish that the
// client had written completely, and then the acks that followed it. The deliveries that the client had not
// acknowledged are requeued without waiting for an upload. Such sessions do not count towards
// limits.sessions. They have a separate limit, which equals limits.sessions but is at least 64. Beyond that,
// the oldest is closed, and its publishes are logged and counted as dropped.
//
// In an outage, a session whose guest waits for room in the spool counts towards that separate limit too, or
// a service that connects for each message would lock out all others. Beyond the limit these sessions are
// closed first, beginning with the newest, because the older ones have had time to write more. Among them,
// those whose client is still there go before the orphans, because that client learns of its loss. When the
// broker is back, as in an alarm, such sessions count towards neither limit, with or without their clients.
// One outage leaves at most as many of them as both limits allow together. But each further one, or a broker
// that greets late, adds more, so the newest beyond twice the separate limit are closed.
//
// If a consumer disconnects while an alarm blocks its connection, its broker connection is closed after 10 s.
// The broker does not read a blocked connection, so only that close lets it requeue the deliveries.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "daemon/log/log_line.h"
#include "daemon/os/loop_thread.h"
#include "daemon/proxy/session/ended_sessions.h"
#include "daemon/proxy/session/session.h"

namespace bellhop {

class Sessions {
 public:
  // Makes a session of one protocol.
  using Make = std::unique_ptr<SessionBase> (*)(SessionBase::Start);
  template <typename Kind>
  static std::unique_ptr<SessionBase> make(SessionBase::Start start) {
    return std::make_unique<Kind>(std::move(start));
  }

  // `mailbox` is the main loop's.
  Sessions(uv_loop_t* loop, Shared& shared, std::shared_ptr<Mailbox> mailbox)
      : shared_(shared), ends_(loop, std::move(mailbox), [this](uint64_t id) { ended(id); }) {}

  // Takes the descriptor. The HTTP door's own are not limited here (http.connections does that). Past
  // limits.sessions or limits.tcp_sessions the client is told so (530) and not served.
  void accept(Accepted accepted, Make make_session = make<Session>);
  // Stops deliveries. Sessions stay open, and new ones are accepted, until close_settled().
  void drain();
  // Precondition: drain() was called.
  bool has_working_handler() const;
  // Every session ends once nothing of it is unsettled; `done` is called when all have.
  void close_settled(std::function<void()> done);
  // There is another one: a session that has nothing to do would keep the former.
  void look_at_configuration();
  // Every session forwards its whole publishes and ends, within that time.
  void stop_all(const std::string& why, uint64_t within_ms);
  // What those that have not ended wait for, a line each. While draining.
  std::vector<LogFields> what_is_unsettled() const;
  size_t size() const { return sessions_.size(); }
  // Any thread, after all sessions have ended. False: a loop still has something under way after so long.
  bool end_loops(std::chrono::milliseconds within);
  // Once after many sessions have ended: what they had is free, and the allocator keeps it.
  bool has_shrunk();

 private:
  Result<std::shared_ptr<LoopThread>> find_loop(uint64_t previous_id);
  bool is_full(size_t served, size_t limit, bool tcp) const;
  void limit_orphans(size_t count_max);
  void keep_first(const std::vector<uint64_t>& ids, size_t count);
  void ended(uint64_t id);
  void tell_free_places() const;

  Shared& shared_;
  EndedSessions ends_;
  std::vector<std::shared_ptr<LoopThread>> loops_;  // each session has its own of them too
  std::weak_ptr<LoopThread> latest_loop_;           // that of the latest session
  std::unordered_map<uint64_t, std::unique_ptr<SessionBase>> sessions_;
  size_t served_ = 0, served_tcp_ = 0;
  uint64_t ids_ = 0;
  size_t most_ = 0;  // since it shrank
  std::function<void()> drained_;
};

}  // namespace bellhop
