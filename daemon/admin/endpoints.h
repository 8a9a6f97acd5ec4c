// Endpoints: what each path of the admin listeners answers and does.
//
//   GET  /healthz            the main loop runs. It says nothing of the broker
//   GET  /readyz[?verbose]   a publish made now would be taken; with a line for each check
//   GET  /metrics  /status   numbers, for Prometheus and as JSON
//   GET  /status?verbose     also the depths of the queues, for which it asks the broker
//   GET  /history            the last ten minutes
//   GET  /runs[?since=|?id=] the failed runs, or one run's history
//   GET  /                   the page
//
// Only the admin socket shows texts of messages, and has these:
//
//   GET  /tap[?route=R]      a line for each message that goes by
//   GET  /paths              the sockets and the configuration, for commands
//   POST /log-level /drain /reload
//   POST /spool              for `bellhop spool`, whose version must match the sidecar's
//
// A POST with an Origin header gets 403, so that no web page can control a forwarded admin socket.
// On the page, a step is grey if this sidecar cannot get the depth of its queue, as when that belongs to
// another service's role.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/admin/depth_watch.h"
#include "daemon/admin/history.h"
#include "daemon/admin/http_server.h"
#include "daemon/admin/run_reports.h"
#include "daemon/admin/sources.h"

namespace bellhop {

class Endpoints {
 public:
  explicit Endpoints(AdminSources sources) : sources_(std::move(sources)) {}
  // The server's thread. It outlives its answers.
  HttpAnswer answer(const HttpRequest& request);
  // Any thread, every few seconds: notes the counters and the spool's backlog for /history.
  void sample();
  // Any thread. The broker is asked no more. False: an answer of it is still waited for.
  bool stop_asking(std::chrono::milliseconds within) { return depths_.stop(within) && runs_.stop(within); }

 private:
  // Gives a body, unless it may wait and wants to.
  using Poll = std::function<std::optional<std::string>(bool may_wait)>;

  HttpAnswer polled_json(Poll poll);
  std::optional<HttpAnswer> look(const HttpRequest& request);
  HttpAnswer status(const HttpRequest& request);
  HttpAnswer runs(const HttpRequest& request);
  std::optional<HttpAnswer> act(const HttpRequest& request) const;
  HttpAnswer ready(const HttpRequest& request) const;
  HttpAnswer change_log_level(const std::string& wanted) const;
  HttpAnswer drain() const;
  HttpAnswer reload() const;
  HttpAnswer ask_spool(const std::string& request) const;
  HttpAnswer tap(const HttpRequest& request) const;

  const AdminSources sources_;
  const std::shared_ptr<const int> waiting_ = std::make_shared<int>();  // each waiting answer has a copy
  History history_;
  DepthWatch depths_{sources_, history_};
  RunReports runs_{sources_};
};

}  // namespace bellhop
