#include "daemon/log/log.h"

#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>
#include <utility>

#include "config/spelling.h"

#include "daemon/log/log_line.h"
#include "daemon/log/log_queue.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop {
namespace {

constexpr size_t usual_line_bytes = 320;

// UTC, milliseconds: `2026-01-31T10:00:00.123Z`.
void put_time(std::string& out, spdlog::log_clock::time_point when) {
  const auto day = std::chrono::floor<std::chrono::days>(when);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss time(std::chrono::floor<std::chrono::milliseconds>(when - day));
  char text[] = "0000-00-00T00:00:00.000Z";
  const auto put_before = [&text](size_t end, int64_t number) {
    for (; number > 0; number /= 10) text[--end] = static_cast<char>('0' + number % 10);
  };
  put_before(4, static_cast<int>(date.year()));
  put_before(7, static_cast<unsigned>(date.month()));
  put_before(10, static_cast<unsigned>(date.day()));
  put_before(13, time.hours().count());
  put_before(16, time.minutes().count());
  put_before(19, time.seconds().count());
  put_before(23, time.subseconds().count());
  out += text;
}

// A byte that is no UTF-8 becomes U+FFFD; no text can begin a line of its own or move a terminal's cursor.
// `quoted`: as inside a JSON string, else quotes and backslashes stay as they are.
void put_escaped(std::string& out, std::string_view text, bool quoted) {
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; };
  if (std::all_of(text.begin(), text.end(), is_plain)) {
    out += text;
    return;
  }
  while (!text.empty()) {
    const std::string_view before = text;
    const std::optional<uint32_t> point = proto::take_code_point(text);
    if (!point) {
      out += "\xEF\xBF\xBD";
      text.remove_prefix(1);
    } else if (*point == '\n') {
      out += "\\n";
    } else if (proto::is_control(*point)) {
      out += "\\u00" + hex_of_byte(static_cast<char>(*point));
    } else {
      if (quoted && (*point == '"' || *point == '\\')) out += '\\';
      out += before.substr(0, before.size() - text.size());
    }
  }
}

// spdlog numbers its levels as config::LogLevel does.
static_assert(spdlog::level::trace == static_cast<int>(config::LogLevel::trace) &&
              spdlog::level::err == static_cast<int>(config::LogLevel::error));
spdlog::level::level_enum level_of(config::LogLevel level) {
  return static_cast<spdlog::level::level_enum>(level);
}

std::string_view level_name(spdlog::level::level_enum level) {
  constexpr std::string_view names[] = {"trace", "debug", "info", "warn", "error"};
  return names[std::min(level, spdlog::level::err)];
}

// A text without blanks, quotes and what must be escaped stands as it is, so that a line can be read and cut.
bool needs_quotes(std::string_view text) {
  return text.empty() || std::any_of(text.begin(), text.end(), [](char c) {
           const auto byte = static_cast<unsigned char>(c);
           return byte <= ' ' || byte >= 0x7f || c == '"' || c == '\\' || c == '=';
         });
}

void put_fields_as_text(std::string& out, const LogFields& fields) {
  for (const auto& field : fields.all()) {
    out.push_back(' ');
    out += field.name;
    out.push_back('=');
    const bool quoted = field.is_text && needs_quotes(field.value);
    if (quoted) out.push_back('"');
    put_escaped(out, field.value, quoted);
    if (quoted) out.push_back('"');
  }
}

void put_fields_as_json(std::string& out, const LogFields& fields) {
  for (const auto& field : fields.all()) {
    out += ",\"";
    put_escaped(out, field.name, true);
    out += field.is_text ? "\":\"" : "\":";
    put_escaped(out, field.value, true);
    if (field.is_text) out.push_back('"');
  }
}

}  // namespace

std::string LogFormat::line(spdlog::level::level_enum level, std::string_view message,
                            const LogFields& fields) const {
  std::string out;
  out.reserve(usual_line_bytes);
  if (is_json) out += R"({"time":")";
  put_time(out, spdlog::log_clock::now());
  if (!is_json) {
    out.append(" ").append(level_name(level)).append(" ");
    put_escaped(out, message, false);
    put_fields_as_text(out, fields);
    return out;
  }
  out.append(R"(","level":")").append(level_name(level)).append(R"(","service":")");
  put_escaped(out, service, true);
  out += R"(","message":")";
  put_escaped(out, message, true);
  out += '"';
  put_fields_as_json(out, fields);
  out += '}';
  return out;
}

std::string fields_as_text(const LogFields& fields) {
  std::string out;
  put_fields_as_text(out, fields);
  return out.erase(0, 1);  // the first separator
}

std::string fields_as_json(const LogFields& fields) {
  std::string out;
  put_fields_as_json(out, fields);
  return out.erase(0, 1);
}

std::string log_time() {
  std::string out;
  put_time(out, spdlog::log_clock::now());
  return out;
}

namespace {

// As the default logger itself, one for the process. The last one that was set up.
std::shared_ptr<LogQueue> queue;
LogFormat process_format;

}  // namespace

const LogFormat& log_format() {
  return process_format;
}

void set_up_log(const config::Config& config) {
  process_format = {config.log_json, config.service};
  queue = std::make_shared<LogQueue>(STDERR_FILENO, process_format);
  auto logger = std::make_shared<spdlog::logger>("bellhop", queue);
  logger->set_level(level_of(config.log_level));
  // spdlog's own handler writes to stderr, where it may block.
  logger->set_error_handler([](const std::string&) {});
  spdlog::set_default_logger(std::move(logger));
}

void set_up_command_log() {
  auto logger =
      std::make_shared<spdlog::logger>("bellhop", std::make_shared<spdlog::sinks::stderr_sink_mt>());
  logger->set_pattern("%v");
  logger->set_level(spdlog::level::warn);
  spdlog::set_default_logger(std::move(logger));
}

void set_log_level(config::LogLevel level) {
  spdlog::default_logger_raw()->set_level(level_of(level));
}

bool set_log_level(std::string_view name) {
  using namespace spdlog::level;
  for (const level_enum level : {trace, debug, info, warn, err}) {
    if (!config::find_choice(name, {std::string(level_name(level))})) continue;
    spdlog::default_logger_raw()->set_level(level);
    return true;
  }
  return false;
}

std::string_view log_level() {
  return level_name(spdlog::default_logger_raw()->level());
}

std::string_view log_level_name(config::LogLevel level) {
  return level_name(level_of(level));
}

void finish_log(std::chrono::milliseconds at_most) {
  if (queue != nullptr) queue->finish(at_most);
}

uint64_t log_lines_dropped() {
  return queue != nullptr ? queue->dropped() : 0;
}

}  // namespace bellhop
