#include "daemon/proxy/session/sessions.h"

#include <algorithm>
#include <thread>

#include "daemon/log/trouble.h"
#include "daemon/proxy/session/client_kind.h"
#include "daemon/proxy/session/threaded_loop.h"

namespace bellhop {

namespace {
constexpr size_t refusals_at_once_max = 64;  // beyond, a socket is just closed
constexpr size_t leaving_max = 16;           // with a small limit
constexpr size_t orphans_max = 64;           // likewise
constexpr uint64_t orphans_stop_ms = 1000;
constexpr size_t shrinks_by_min = 8;

// More than the smallest machines have processors: then the kernel shares them out between a session that has
// much to do and those on other loops.
size_t loops_max() {
  return std::clamp<size_t>(std::thread::hardware_concurrency(), 4, 16);
}

}  // namespace

void Sessions::accept(Accepted accepted, Make make_session) {
  ends_.connection_came();
  const auto snapshot = shared_.current.get();
  const config::Limits& limits = snapshot->config->limits;
  std::string refusal, limit;
  if (drained_) return;  // its other end sees that
  if (client_facts_of(client_kind_of(accepted)).is_counted && is_full(served_, limits.sessions, false)) {
    shared_.meter->refused_session();
    limit = "limits.sessions";
    refusal = "NOT_ALLOWED - bellhop's limits.sessions (" + std::to_string(limits.sessions) + ") is reached";
  } else if (accepted.tcp != nullptr && is_full(served_tcp_, limits.tcp_sessions, true)) {
    shared_.meter->refused_tcp_session();
    limit = "limits.tcp_sessions";
    refusal = "NOT_ALLOWED - bellhop's limits.tcp_sessions (" + std::to_string(limits.tcp_sessions) +
              ") is reached";
  }
  // After is_full(), or a session that is orphaned in between would count against neither limit.
  limit_orphans(std::max<size_t>(limits.sessions, orphans_max));
  if (!refusal.empty()) {
    tell_trouble(trouble_connection_refused, limit, "connection refused",
                 {{"peer", accepted.peer}, {"limit", limit}, {"reason", refusal}});
    if (sessions_.size() - served_ >= refusals_at_once_max) return;
  }
  const uint64_t id = ++ids_;
  const auto loop = find_loop(id - 1);
  if (!loop) {
    tell_trouble("connection dropped", subject_of_reason(loop.error()), "connection dropped",
                 {{"session", id}, {"peer", accepted.peer}, {"reason", loop.error()}}, spdlog::level::err);
    return;
  }
  latest_loop_ = loop.value();
  auto session = make_session({shared_, std::make_unique<ThreadedLoop>(loop.value()), std::move(accepted), id,
                               std::move(refusal), ends_.teller()});
  if (session->is_counted()) served_++;
  if (session->is_counted() && session->is_tcp()) served_tcp_++;
  if (shared_.drain.phase == EndPhase::awaiting_handlers) session->drain();
  sessions_[id] = std::move(session);
  most_ = std::max(most_, sessions_.size());
}

// The loop with the fewest sessions. A new one as long as none is without any, and there may be more.
Result<std::shared_ptr<LoopThread>> Sessions::find_loop(uint64_t previous_id) {
  // But if the previous session is leaving, its client probably reconnects. That loop is awake and warm.
  if (const auto last = sessions_.find(previous_id); last != sessions_.end() && last->second->is_leaving())
    return latest_loop_.lock();
  const auto fewest = std::min_element(loops_.begin(), loops_.end(), [](const auto& one, const auto& other) {
    return one.use_count() < other.use_count();
  });
  if (fewest != loops_.end() && (fewest->use_count() == 1 || loops_.size() == loops_max())) return *fewest;
  auto started = LoopThread::start();
  if (!started) return fewest != loops_.end() ? *fewest : std::move(started);
  loops_.push_back(started.value());
  return started;
}

bool Sessions::end_loops(std::chrono::milliseconds within) {
  return std::all_of(loops_.begin(), loops_.end(), [&](const auto& loop) { return loop->end(within); });
}

// Sessions whose client has been told goodbye do not count, up to as many again: a client that reconnects
// must not meet the session that it has just closed. Orphaned sessions have a limit of their own.
bool Sessions::is_full(size_t served, size_t limit, bool tcp) const {
  if (served < limit) return false;
  size_t leaving = 0;
  for (const auto& [id, session] : sessions_) {
    if (!session->is_counted() || (tcp && !session->is_tcp())) continue;
    if (session->is_orphaned() || session->guest_wait() != GuestWait::none) {
      served--;
    } else if (session->is_leaving()) {
      leaving++;
    }
  }
  return served - leaving >= limit || served >= limit + std::max(limit, leaving_max);
}

void Sessions::limit_orphans(size_t count_max) {
  if (sessions_.size() <= count_max) return;
  std::vector<uint64_t> ids, abandoned, blocked, after_outage;
  for (const auto& [id, session] : sessions_) {
    const GuestWait wait = session->guest_wait();
    if (wait == GuestWait::after_outage) {
      if (session->is_counted() || session->is_orphaned()) after_outage.push_back(id);
    } else if (session->is_orphaned()) {
      (wait == GuestWait::in_outage ? abandoned : ids).push_back(id);
    } else if (session->is_counted() && wait == GuestWait::in_outage) {
      blocked.push_back(id);
    }
  }
  std::ranges::sort(ids, std::greater());
  std::ranges::sort(abandoned);
  std::ranges::sort(blocked);
  std::ranges::sort(after_outage);
  ids.insert(ids.end(), abandoned.begin(), abandoned.end());
  ids.insert(ids.end(), blocked.begin(), blocked.end());
  keep_first(ids, count_max);
  keep_first(after_outage, 2 * count_max);
}

// Those that are stopped log and count what they drop.
void Sessions::keep_first(const std::vector<uint64_t>& ids, size_t count) {
  for (size_t at = count; at < ids.size(); ++at)
    sessions_[ids[at]]->stop(
        "more than " + std::to_string(count) +
            " clients have left publishes behind or wait for the spool: raise limits.sessions",
        orphans_stop_ms);
}

void Sessions::ended(uint64_t id) {
  auto found = sessions_.find(id);
  if (found == sessions_.end()) return;
  if (found->second->is_counted()) {
    served_--;
    if (found->second->is_tcp()) served_tcp_--;
  }
  sessions_.erase(found);
  shared_.drain.handlers.remove(id);
  shared_.drain.handlers.set_busy_no_ack(id, false);
  if (has_trouble()) tell_free_places();
  if (sessions_.empty() && drained_) drained_();
}

bool Sessions::has_shrunk() {
  const size_t now = sessions_.size();
  if (most_ < now + shrinks_by_min || now > most_ / 2) return false;
  most_ = now;
  return true;
}

void Sessions::tell_free_places() const {
  const auto snapshot = shared_.current.get();
  const config::Limits& limits = snapshot->config->limits;
  if (served_ >= limits.sessions) return;
  trouble_over(trouble_connection_refused, "limits.sessions", "limits.sessions is not reached any more", {});
  if (served_tcp_ < limits.tcp_sessions)
    trouble_over(trouble_connection_refused, "limits.tcp_sessions",
                 "limits.tcp_sessions is not reached any more", {});
}

void Sessions::drain() {
  shared_.drain.phase = EndPhase::awaiting_handlers;
  // Until a session has heard of the drain, it may hold any delivery.
  for (auto& [id, session] : sessions_) shared_.drain.handlers.set(id, {WorkingHandlers::other_queue});
  for (auto& [id, session] : sessions_) session->drain();
}

bool Sessions::has_working_handler() const {
  return std::ranges::any_of(sessions_, [](const auto& each) { return each.second->has_working_handler(); });
}

void Sessions::close_settled(std::function<void()> done) {
  shared_.drain.phase = std::max(shared_.drain.phase.load(), EndPhase::settling);
  drained_ = std::move(done);
  if (sessions_.empty()) return drained_();
  for (auto& [id, session] : sessions_) session->drain();
}

void Sessions::look_at_configuration() {
  for (auto& [id, session] : sessions_) session->look_at_configuration();
}

void Sessions::stop_all(const std::string& why, uint64_t within_ms) {
  for (auto& [id, session] : sessions_) session->stop(why, within_ms);
}

std::vector<LogFields> Sessions::what_is_unsettled() const {
  std::vector<LogFields> lines;
  for (const auto& [id, session] : sessions_) lines.push_back(session->what_is_unsettled());
  return lines;
}

}  // namespace bellhop
