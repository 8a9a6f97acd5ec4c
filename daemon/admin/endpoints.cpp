#include "daemon/admin/endpoints.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/units.h"
#include "daemon/admin/exposition.h"
#include "daemon/admin/page.h"
#include "daemon/admin/polled_body.h"
#include "daemon/admin/status.h"
#include "daemon/admin/tap_stream.h"
#include "daemon/base/printable.h"
#include "daemon/log/log.h"
#include "daemon/log/log_line.h"
#include "proto/text.h"

namespace bellhop {

namespace {

std::string unknown_route(const std::string& wanted, const std::vector<std::string>& routes) {
  return "There is no route '" + wanted + "'. " +
         (routes.empty() ? "The configuration has none" : "There is: " + joined(routes, ", ")) + ".\n";
}

}  // namespace

HttpAnswer Endpoints::answer(const HttpRequest& request) {
  // Any site's page can post to a forwarded admin socket. bellhop's own page posts nothing.
  if (request.method == "POST" && request.has_origin)
    return {403, "A POST with an Origin header is refused: web pages may not control bellhop.\n"};
  std::optional<HttpAnswer> known;
  if (request.method == "GET" || request.method == "HEAD") known = look(request);
  if (request.method == "POST" && request.may_act) known = act(request);
  if (known) return std::move(*known);
  static constexpr const char* actions[] = {"/log-level", "/drain", "/reload", "/spool"};
  static constexpr const char* looks[] = {"/healthz", "/readyz", "/metrics", "/status",
                                          "/history", "/runs",   "/tap",     "/"};
  const auto is_path = [&](const char* path) { return request.path == path; };
  if (std::any_of(std::begin(looks), std::end(looks), is_path))
    return {405, "Only GET is allowed here.\n", "text/plain; charset=utf-8", "GET, HEAD"};
  if (std::any_of(std::begin(actions), std::end(actions), is_path)) {
    if (!request.may_act) return {403, "Actions are taken only by the admin socket (admin.socket).\n"};
    return {405, "Only POST is allowed here.\n", "text/plain; charset=utf-8", "POST"};
  }
  return {404,
          "There is: GET /healthz, /readyz?verbose, /metrics, /status?verbose, /history, /runs, /; by the "
          "admin socket GET "
          "/tap?route=, POST /log-level, /drain, /reload, /spool.\n"};
}

std::optional<HttpAnswer> Endpoints::look(const HttpRequest& request) {
  if (request.path == "/healthz") return HttpAnswer{200, "ok\n"};
  if (request.path == "/readyz") return ready(request);
  if (request.path == "/metrics") return HttpAnswer{200, exposition(sources_), exposition_type};
  if (request.path == "/paths" && request.may_act) return HttpAnswer{200, sources_.paths, "application/json"};
  if (request.path == "/status") return status(request);
  if (request.path == "/history")
    return HttpAnswer{200, history_.json(std::chrono::steady_clock::now()), "application/json"};
  if (request.path == "/runs") return runs(request);
  if (request.path == "/tap") return tap(request);
  if (request.path == "/") return HttpAnswer{200, std::string(page()), "text/html; charset=utf-8"};
  return std::nullopt;
}

// An action is one line here, and one word in answer()'s list and in its 404.
std::optional<HttpAnswer> Endpoints::act(const HttpRequest& request) const {
  if (request.path == "/log-level") return change_log_level(std::string(trimmed(request.body)));
  if (request.path == "/drain") return drain();
  if (request.path == "/reload") return reload();
  if (request.path == "/spool") return ask_spool(request.body);
  return std::nullopt;
}

// Waiting answers are few, so that they cannot take the connections that probes need.
HttpAnswer Endpoints::polled_json(Poll poll) {
  constexpr long waiting_max = 16;
  constexpr std::chrono::seconds wait_max{2};
  if (auto body = poll(waiting_.use_count() <= waiting_max))
    return {200, std::move(*body), "application/json"};
  const auto give_up_at = std::chrono::steady_clock::now() + wait_max;
  return {.body = {},
          .content_type = "application/json",
          .stream = std::make_shared<PolledBody>([poll = std::move(poll), give_up_at, place = waiting_] {
            return poll(std::chrono::steady_clock::now() < give_up_at);
          })};
}

HttpAnswer Endpoints::status(const HttpRequest& request) {
  if (!request.is_verbose) return {200, status_json(sources_, history_, request.may_act), "application/json"};
  return polled_json([this, with_reasons = request.may_act](bool may_wait) -> std::optional<std::string> {
    depths_.request();
    if (may_wait && depths_.is_worth_waiting()) return {};
    const auto depths = depths_.json(with_reasons);
    return status_json(sources_, history_, with_reasons, &depths);
  });
}

void Endpoints::sample() {
  const auto now = std::chrono::steady_clock::now();
  history_.add(sources_.meter->totals(), now);
  if (sources_.spool) history_.add(sources_.spool(), now);
}

HttpAnswer Endpoints::runs(const HttpRequest& request) {
  constexpr uint64_t since_ms_max = uint64_t{3650} * 24 * 3600 * 1000;
  if (!sources_.config()->tracks_runs()) return {404, "No pipeline has track: true.\n"};
  const auto since_ms = config::parse_time_ms(request.since.empty() ? "1h" : request.since);
  if (!since_ms) return {400, "since: " + printable_line(since_ms.error()) + "\n"};
  const RunQuestion question{request.id, request.id.empty() ? std::min(since_ms.value(), since_ms_max) : 0};
  return polled_json([this, question, with_texts = request.may_act](bool may_wait) {
    auto body = runs_.answer(question, with_texts);
    if (!body && !may_wait) body = "{\"reading\":true}\n";
    return body;
  });
}

HttpAnswer Endpoints::ready(const HttpRequest& request) const {
  bool ok = true;
  std::string lines;
  for (const ReadyCheck& check : ready_checks(sources_, request.may_act)) {
    ok = ok && check.ok;
    if (check.ok && !request.is_verbose) continue;
    const std::string text = check.text + (check.reason.empty() ? "" : "; latest error: " + check.reason);
    lines += std::string(check.ok ? "[+] " : "[-] ") + check.name + ": " + printable_line(text) + "\n";
  }
  return {ok ? 200U : 503U, lines + (ok ? "ready\n" : "not ready\n")};
}

HttpAnswer Endpoints::change_log_level(const std::string& wanted) const {
  if (!set_log_level(wanted))
    return {400, "There is no such level. Allowed: trace, debug, info, warn, error.\n"};
  // A warning, so that it stands in the log whichever level it was.
  log_warn("log level changed by the admin socket", {{"to", wanted}});
  return {200, "log level " + wanted + "\n"};
}

HttpAnswer Endpoints::tap(const HttpRequest& request) const {
  if (!request.may_act) return {403, "Messages are shown only by the admin socket (admin.socket).\n"};
  if (request.method != "GET")
    return {405, "Only GET is allowed here.\n", "text/plain; charset=utf-8", "GET"};
  const auto config = sources_.config();
  std::vector<std::string> routes;
  for (const config::Route& route : config->routes) routes.push_back(route.name);
  if (!request.route.empty() && !is_among(request.route, routes))
    return {404, unknown_route(request.route, routes)};
  auto tap = sources_.taps->begin(request.route);
  if (tap == nullptr)
    return {503, "There are " + std::to_string(Taps::taps_max) +
                     " taps already, and no place for another: end one of them.\n"};
  log_info("tap begins", {if_known("route", request.route)});
  return {.body = {},
          .content_type = "application/x-ndjson",
          .stream = std::make_shared<TapStream>(std::move(tap))};
}

HttpAnswer Endpoints::drain() const {
  const bool already = sources_.is_draining();
  if (!already) sources_.drain();
  return {202, already ? "bellhop is draining already\n" : "bellhop drains\n"};
}

// The answer does not wait: whoever asked looks at /status until config.looks is that number.
HttpAnswer Endpoints::reload() const {
  const uint64_t look = sources_.request_reload();
  if (look == 0) return {409, "bellhop is shutting down\n"};
  return {202, std::to_string(look) + "\n"};
}

HttpAnswer Endpoints::ask_spool(const std::string& request) const {
  if (!sources_.ask_spool) return {404, "This bellhop has no spool.\n"};
  const std::shared_future<std::string> coming = sources_.ask_spool(request);
  if (!coming.valid())
    return {503, "The spool is busy with other commands, or bellhop is ending: try again.\n"};
  return {.body = {},
          .content_type = "application/cbor",
          .stream = std::make_shared<PolledBody>([coming] {
            const bool is_ready = coming.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
            return is_ready ? std::optional(coming.get()) : std::nullopt;
          })};
}

}  // namespace bellhop
