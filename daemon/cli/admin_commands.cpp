#include "daemon/cli/admin_commands.h"

#include <chrono>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <thread>
#include <vector>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/cli/admin_client.h"
#include "daemon/cli/status_text.h"

namespace bellhop {

namespace {

constexpr uint64_t answer_ms_max = 5000;
constexpr std::chrono::seconds watch_pause{2}, reload_wait_max{60};
constexpr std::chrono::milliseconds reload_pause{50};
constexpr const char* clear_screen = "\033[H\033[2J";

int tell(const Result<AdminClient::Answer>& answer, std::ostream& out, std::ostream& err) {
  if (!answer) return fail_with(1, err, answer.error());
  const bool done = answer.value().status < 300;
  (done ? out : err) << answer.value().body;
  return done ? 0 : 1;
}

int show_once(const AdminClient& client, bool as_json, bool redraw, std::ostream& out, std::ostream& err) {
  const auto answer = client.get("/status?verbose", answer_ms_max);
  if (redraw) out << clear_screen;
  if (as_json || !answer || answer.value().status != 200) return tell(answer, out, err);
  const Result<std::string> text = status_text(answer.value().body);
  if (!text) return fail_with(1, err, text.error());
  out << text.value();
  return 0;
}

int tell_reload(const nlohmann::json& config, bool as_json, std::ostream& out, std::ostream& err) {
  const bool done = config.value("last_reload_successful", false);
  const auto problems = config.value("problems", std::vector<std::string>());
  if (as_json) {
    out << json_output(config);
    return done ? 0 : 2;
  }
  for (const std::string& each : problems) err << each << '\n';
  if (done)
    out << "configuration number " << config.value("generation", uint64_t{0}) << " is in use\n";
  else
    err << "bellhop: not reloaded: configuration number " << config.value("generation", uint64_t{0})
        << " stays in use\n";
  return done ? 0 : 2;
}

}  // namespace

int show_status(const AdminClient& client, bool as_json, bool watch, std::ostream& out, std::ostream& err) {
  if (!watch) return show_once(client, as_json, false, out, err);
  while (out) {  // it ends when nobody reads
    show_once(client, as_json, !as_json, out, err);
    out.flush();
    std::this_thread::sleep_for(watch_pause);
  }
  return 1;
}

int show_health(const AdminClient& client, bool ready, std::ostream& out, std::ostream& err) {
  return tell(client.get(ready ? "/readyz" : "/healthz", health_ms_max), out, err);
}

int reload(const AdminClient& client, bool as_json, std::ostream& out, std::ostream& err) {
  const auto asked = client.post("/reload", "", answer_ms_max);
  if (!asked || asked.value().status != 202) return tell(asked, out, err);
  const uint64_t look = std::strtoull(asked.value().body.c_str(), nullptr, 10);
  const auto give_up_at = std::chrono::steady_clock::now() + reload_wait_max;
  while (std::chrono::steady_clock::now() < give_up_at) {
    const auto answer = client.get("/status", answer_ms_max);
    if (!answer || answer.value().status != 200) return tell(answer, out, err);
    const auto status = nlohmann::json::parse(answer.value().body, nullptr, false);
    const nlohmann::json config = status.is_object() ? status.value("config", nlohmann::json()) : status;
    if (!config.is_object())
      return fail_with(1, err, "the running bellhop sent an answer that this version cannot read");
    if (config.value("looks", uint64_t{0}) >= look) return tell_reload(config, as_json, out, err);
    std::this_thread::sleep_for(reload_pause);
  }
  err << "bellhop: not reloaded within " << reload_wait_max.count()
      << " s: a file or a store is not responding. bellhop keeps trying; see its log or `bellhop status` for "
         "the result\n";
  return 1;
}

int begin_drain(const AdminClient& client, std::ostream& out, std::ostream& err) {
  return tell(client.post("/drain", "", answer_ms_max), out, err);
}

int change_log_level(const AdminClient& client, const std::string& level, std::ostream& out,
                     std::ostream& err) {
  return tell(client.post("/log-level", level, answer_ms_max), out, err);
}

}  // namespace bellhop
