#include "daemon/cli/parser/commands.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <iostream>
#include <utility>

#include "config/problems.h"
#include "config/url_password.h"
#include "daemon/base/printable.h"
#include "daemon/cli/json_lines.h"
#include "daemon/log/log.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr const char* general_footer =
    "The configuration is the first of these that exists: --config FILE, the file that BELLHOP_CONFIG\n"
    "names, /etc/bellhop/bellhop.yaml, and the YAML text in BELLHOP_CONFIG_YAML. If none of these\n"
    "exists, bellhop takes its settings from the variables BELLHOP_BROKER, BELLHOP_STORE and\n"
    "BELLHOP_LISTEN. docs/configuration.md describes the configuration file.\n"
    "\n"
    "Exit codes: 0 success, 1 failure, 2 wrong usage or configuration.";

// Lists the commands by what someone wants to do. Programs read the list up to its first empty line.
class TaskFormatter : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode) const override {
    if (app->get_parent() != nullptr) return "";
    const std::vector<std::pair<const char*, std::vector<const char*>>> tasks{
        {"Write and test a configuration", {"init", "check", "explain", "topology", "doctor", "keygen"}},
        {"Run the sidecar", {"run", "reload", "drain", "log-level"}},
        {"Watch a running system", {"status", "health", "pipelines", "runs", "tap", "fleet"}},
        {"Deal with failed or waiting messages", {"peek", "where", "replay", "discard", "spool"}},
        {"Maintain the stores", {"stores", "sweep", "erase"}},
        {"Send and receive from a shell", {"publish", "receive", "work"}},
        {"About this program", {"version", "help"}}};
    std::string text = "\nSubcommands:\n";
    for (const auto& [task, names] : tasks) {
      text += std::string(" ") + task + ":\n";
      for (const char* name : names) text += make_subcommand(app->get_subcommand(name));
    }
    return text;
  }
};

// A name that begins with what was typed counts too, as --config does for --conf.
std::string suggestion(const std::string& typed, const std::vector<std::string>& names) {
  std::string meant = config::nearest(typed, names);
  if (meant.empty() && typed.size() >= 3) {
    const auto begun = std::ranges::find_if(names, [&](const auto& name) { return name.starts_with(typed); });
    if (begun != names.end()) meant = *begun;
  }
  return meant.empty() || meant == typed ? "" : "; did you mean '" + meant + "'?";
}

std::string option_suggestion(const std::string& typed, const CLI::App& command) {
  std::vector<std::string> names;
  for (const CLI::Option* option : command.get_options()) {
    for (const std::string& name : option->get_lnames()) names.push_back(name);
  }
  const size_t begin = std::min(typed.find_first_not_of('-'), typed.size());
  std::string text = suggestion(typed.substr(begin, typed.find('=') - begin), names);
  return text.empty() ? text : text.insert(text.find('\'') + 1, "--");
}

// `bellhop -c FILE status` means `bellhop status -c FILE`.
void move_command_first(std::vector<std::string>& arguments) {
  if (arguments.empty()) return;
  const std::string flag = arguments[0].substr(0, arguments[0].find('='));
  if (flag != "-c" && flag != "--config" && flag != "--socket") return;
  const std::ptrdiff_t at = flag == arguments[0] ? 2 : 1;
  if (at < std::ssize(arguments))
    std::rotate(arguments.begin(), arguments.begin() + at, arguments.begin() + at + 1);
}

// The commands that remove or send messages or payloads.
constexpr std::array<std::string_view, 8> changing_commands = {"discard", "erase", "publish", "receive",
                                                               "replay",  "spool", "sweep",   "work"};

bool takes_number(const CLI::Option& option) {
  const std::string type = option.get_type_name();  // a colon and the range may follow the name
  return type == "N" || type.starts_with("N:");
}

// The option that a word names, as in --save, --save=DIR, -n and -n5. Null: none of the command's. A word
// that only begins like a short option, such as the id -nV1StGXR8, names none.
const CLI::Option* option_named_by(const std::string& word, const CLI::App& command) {
  if (word.starts_with("--")) return command.get_option_no_throw(word.substr(0, word.find('=')));
  if (!word.starts_with('-')) return nullptr;
  const CLI::Option* const option = command.get_option_no_throw(word.substr(0, 2));
  if (option == nullptr || word.size() == 2) return option;
  return takes_number(*option) && std::all_of(word.begin() + 2, word.end(), is_decimal_digit) ? option
                                                                                              : nullptr;
}

// CLI11 takes any next word for an option's value, also after `--save=`. So with an empty variable,
// `--save $DIR --dry-run` would be no dry run. Returns the error, or nothing.
std::string flag_taken_as_value(const std::vector<std::string>& arguments, const CLI::App& command) {
  for (size_t at = 1; at + 1 < arguments.size() && arguments[at] != "--"; ++at) {
    const std::string& word = arguments[at];
    const CLI::Option* const option = option_named_by(word, command);
    const bool has_value = word.starts_with("--") ? word.find('=') < word.size() - 1 : word.size() > 2;
    if (option == nullptr || option->get_items_expected_max() == 0 || has_value) continue;
    const std::string& value = arguments[++at];
    if (option_named_by(value, command) == nullptr) continue;
    const std::string name = option->get_name(), flag = value.substr(0, value.find('='));
    return name + " has no value, because " + flag + " is an option too. A variable may be empty. If " +
           flag + " is the value, write " + name + "=" + flag;
  }
  return {};
}

}  // namespace

Commands::Commands(std::function<std::string()> version)
    : app_(std::make_unique<CLI::App>("bellhop: a RabbitMQ sidecar for large messages, retries and pipelines",
                                      "bellhop")) {
  app_->set_version_flag("--version", std::move(version),
                         "Print the version, the commit, the compiler and the libraries, and exit");
  app_->formatter(std::make_shared<TaskFormatter>());
  app_->require_subcommand(1);
  app_->footer(general_footer);
}

Commands::~Commands() = default;

CLI::App& Commands::add(const char* name, const char* summary, std::function<int(const Location&)> run) {
  runs_[name] = std::move(run);
  CLI::App& command = *app_->add_subcommand(name, summary);
  command.add_option("-c,--config", location_.config, "The YAML configuration")->type_name("FILE");
  command
      .add_option("--socket", location_.socket, "The client socket or the admin socket of a running bellhop")
      ->type_name("PATH");
  return command;
}

CLI::App& Commands::add_with_config(const char* name, const char* summary,
                                    std::function<int(const config::Source&)> run) {
  return add(name, summary, [this, run = std::move(run)](const Location& location) {
    return with_config(find_config_or_ask(location), "--config", run);
  });
}

CLI::App& Commands::add_admin(const char* name, const char* summary,
                              std::function<int(const AdminClient&)> run, uint64_t within_ms) {
  return add(name, summary, [this, within_ms, run = std::move(run)](const Location& location) {
    const Result<std::string> socket = find_admin_socket(location, within_ms);
    return socket ? run(AdminClient(socket.value())) : not_found(socket.error());
  });
}

CLI::App& Commands::add_shell(const char* name, const char* summary,
                              std::function<int(const std::string& socket)> run) {
  return add(name, summary, [this, run = std::move(run)](const Location& location) {
    const Result<std::string> socket = find_client_socket(location);
    return socket ? run(socket.value()) : not_found(socket.error());
  });
}

void Commands::add_settings(CLI::App& command, bool makes_socket) {
  Settings& settings = location_.settings;
  if (makes_socket) command.remove_option(command.get_option("--socket"));
  command
      .add_option("--broker", settings.broker.flag,
                  "The broker, such as amqp://user:password@host (or set BELLHOP_BROKER)")
      ->type_name("URL");
  command
      .add_option("--store", settings.store.flag,
                  "The store for large payloads: a directory, or a URL such as s3://bucket/prefix (or set "
                  "BELLHOP_STORE)")
      ->type_name("DIR");
  command
      .add_option(makes_socket ? "--listen,--socket" : "--listen", settings.listen.flag,
                  "Where clients connect: a socket's path, or a port (or set BELLHOP_LISTEN)")
      ->type_name("PATH");
}

void Commands::add_json_lines(CLI::App& command) {
  add_json(command, as_json_lines_, "Print the result and all output lines as one JSON object");
}

void Commands::take_words_after_dashes(CLI::App& command, CLI::Option& shown,
                                       std::vector<std::string>& words) {
  tails_[command.get_name()] = {&shown, &words};
}

int Commands::run(std::vector<std::string> arguments) {
  add("help", "List the commands, or show the options of one command (help NAME)",
      [this](const Location&) { return help(); })
      .add_option("NAME", help_topic_, "A command")
      ->type_name("");
  move_command_first(arguments);
  if (!arguments.empty() && runs_.contains(arguments[0])) chosen_ = arguments[0];
  // CLI11 would take a word like [a,b] for a list, and blame these words for a mistake before them.
  const auto dashes = std::ranges::find(arguments, "--");
  if (const auto tail = tails_.find(chosen_); tail != tails_.end() && arguments.end() - dashes > 1) {
    tail->second.words->assign(dashes + 1, arguments.end());
    tail->second.shown->required(false);
    arguments.erase(dashes, arguments.end());
  }
  if (is_among(chosen_, changing_commands)) {
    if (const std::string problem = flag_taken_as_value(arguments, *find(chosen_)); !problem.empty())
      return wrong_usage(problem);
  }
  try {
    std::ranges::reverse(arguments);  // as CLI11 wants them
    app_->parse(arguments);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app_->exit(error);
    // What is not known is said before what is missing: after a mistyped word both are true.
    const std::string unknown = unknown_argument();
    return wrong_usage(unknown.empty() ? error.what() : unknown);
  }
  chosen_ = app_->get_subcommands().front()->get_name();
  if (!location_.config.empty() && !location_.socket.empty())
    return wrong_usage("--config excludes --socket");
  if (chosen_ != "run") set_up_command_log();
  const auto run = [this] { return runs_.at(chosen_)(location_); };
  return as_json_lines_ ? run_as_json_lines(run) : run();
}

int Commands::wrong_usage(const std::string& problem) const {
  std::cerr << "bellhop: " << printable_line(config::without_identities(config::without_password(problem)))
            << "\nUsage: bellhop run --config FILE\n"
               "       bellhop run --broker URL --store DIR\n"
               "       bellhop COMMAND [OPTIONS]\n";
  std::string line = "Commands:";
  for (const std::string& name : names()) {
    if (line.size() + name.size() >= 100) std::cerr << std::exchange(line, "         ") << '\n';
    line += " " + name;
  }
  std::cerr << line << "\n`bellhop help " << (chosen_.empty() ? "COMMAND" : chosen_)
            << "` lists its options.\n";
  return 2;
}

int Commands::with_config(const Result<std::optional<config::Source>>& source, const char* wanted,
                          const std::function<int(const config::Source&)>& run) const {
  if (!source) return not_found(source.error());
  if (source.value()) return run(*source.value());
  return wrong_usage(std::string(wanted) + " is required: there is no " + system_config_file +
                     ", and neither BELLHOP_CONFIG nor BELLHOP_BROKER is set. " +
                     (::access("bellhop.yaml", F_OK) == 0 ? "For the file here, add -c bellhop.yaml"
                                                          : "`bellhop init` writes a file"));
}

Result<std::string> Commands::ask_status() const {
  constexpr uint64_t within_ms = 5000;
  const Result<std::string> socket = find_admin_socket(location_, within_ms);
  if (!socket) return Error{socket.error()};
  auto answer = AdminClient(socket.value()).get("/status", within_ms);
  if (!answer) return Error{answer.error()};
  if (answer.value().status != 200)
    return Error{socket.value() + " answered with status " + std::to_string(answer.value().status)};
  return std::move(answer.value().body);
}

CLI::App* Commands::find(const std::string& name) const {
  return runs_.contains(name) ? app_->get_subcommand(name) : nullptr;
}

std::vector<std::string> Commands::names() const {
  std::vector<std::string> all;
  for (const CLI::App* command : app_->get_subcommands(nullptr)) all.push_back(command->get_name());
  return all;
}

// Empty: there is none.
std::string Commands::unknown_argument() const {
  const CLI::App* const command = find(chosen_);
  std::vector<std::string> unknown = command != nullptr ? command->remaining() : std::vector<std::string>();
  for (std::string& word : app_->remaining(true)) unknown.push_back(std::move(word));
  std::erase(unknown, "--");
  if (unknown.empty()) return "";
  const std::string& word = unknown.front();
  // The value after an `=` may be a password.
  const bool is_option = word.starts_with('-');
  const std::string text = "unknown argument '" + (is_option ? word.substr(0, word.find('=')) : word) + "'";
  if (is_option) return text + option_suggestion(word, command != nullptr ? *command : *app_);
  return command != nullptr ? text : text + suggestion(word, names());
}

// With --socket it is the running bellhop that failed, and not the usage.
int Commands::not_found(const std::string& why) const {
  std::cerr << "bellhop: " << why << '\n';
  return location_.socket.empty() ? 2 : 1;
}

int Commands::help() const {
  const CLI::App* const command = find(help_topic_);
  if (command == nullptr && !help_topic_.empty())
    return wrong_usage("there is no command '" + help_topic_ + "'" + suggestion(help_topic_, names()));
  // App::help() would show the command that was parsed, which is this one.
  std::cout << app_->get_formatter()->make_help(command != nullptr ? command : app_.get(),
                                                command != nullptr ? "bellhop " + help_topic_ : "bellhop",
                                                CLI::AppFormatMode::Normal);
  return 0;
}

CLI::Option* add_limit(CLI::App& command, uint64_t& limit, const char* help, uint64_t most) {
  CLI::Option* const option = command.add_option("-n,--limit", limit, help)->type_name("N");
  if (limit != 0) option->capture_default_str();
  // As a signed number, or CLI11 would take -1 for a large one.
  const CLI::Range range(int64_t{1}, static_cast<int64_t>(std::min<uint64_t>(most, INT64_MAX)));
  return option->check(most == UINT64_MAX ? range.description("POSITIVE") : CLI::Validator(range));
}

CLI::Option* add_json(CLI::App& command, bool& json, const char* help) {
  return command.add_flag("--json", json, help);
}

CLI::Option* add_optional(CLI::App& command, const char* name, std::optional<std::string>& to,
                          const char* type, const char* help) {
  return command.add_option_function<std::string>(
                    name, [&to](const std::string& text) { to = text; }, help)
      ->type_name(type);
}

}  // namespace bellhop
