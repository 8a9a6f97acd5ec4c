#include "daemon/cli/tap.h"

#include <unistd.h>

#include <csignal>
#include <nlohmann/json.hpp>
#include <ostream>

#include "daemon/base/problem_lines.h"
#include "daemon/log/log.h"
#include "proto/json_members.h"
#include "proto/percent.h"

namespace bellhop {

namespace {

constexpr size_t tap_line_bytes_max = size_t{4} << 20;

// Whole lines are written at once, so nothing is left to do.
void end_at_once(int) {
  _exit(0);
}

bool is_missed(const std::string& line) {
  return line.starts_with("{\"missed\":");
}

}  // namespace

std::string tap_text(const std::string& line) {
  const auto parsed = nlohmann::ordered_json::parse(line, nullptr, false);
  if (!parsed.is_object()) return line;
  if (parsed.contains("missed")) return "\u2026 " + parsed["missed"].dump() + " lines missed";
  std::string begin;
  LogFields fields;
  for (const auto& [name, value] : parsed.items()) {
    if (name == "time" || name == "direction") {
      begin += (begin.empty() ? "" : " ") + (value.is_string() ? value.get<std::string>() : value.dump());
    } else if (value.is_string()) {
      fields.add({name, value.get<std::string>()});
    } else if (value.is_number_unsigned()) {
      fields.add({name, value.get<uint64_t>()});
    }
  }
  return begin + " " + fields_as_text(fields);
}

int tap(const AdminClient& client, const TapOptions& options, std::ostream& out, std::ostream& err) {
  std::signal(SIGINT, end_at_once);
  std::string pending;
  uint64_t lines = 0;
  bool is_done = false;
  Result<void> within;
  const auto on_bytes = [&](std::string_view bytes) {
    pending += bytes;
    std::string shown;
    for (size_t end = pending.find('\n'); end != std::string::npos && !is_done; end = pending.find('\n')) {
      const std::string line = pending.substr(0, end);
      pending.erase(0, end + 1);
      if (line.empty()) continue;
      within = proto::check_json_limits(line, proto::ordered_json_members_max);
      if (!within) break;
      shown += (options.as_json ? line : tap_text(line)) + "\n";
      if (!is_missed(line)) is_done = ++lines == options.lines_max;
    }
    out << shown;
    out.flush();
    if (pending.size() > tap_line_bytes_max) within = Error{"a line exceeds the limit of 4 MiB"};
    return within && !is_done && out.good();
  };
  const std::string path =
      "/tap" + (options.route.empty() ? "" : "?route=" + proto::percent_encoded(options.route));
  const auto answer = client.follow(path, on_bytes);
  if (!answer) return fail_with(1, err, answer.error());
  if (!within) return fail_with(1, err, within.error());
  if (answer.value().status != 200) {
    err << "bellhop: " << answer.value().body;
    return 1;
  }
  if (is_done) return 0;
  if (!out.good()) return 1;
  err << "bellhop: bellhop has ended\n";
  return 0;
}

}  // namespace bellhop
