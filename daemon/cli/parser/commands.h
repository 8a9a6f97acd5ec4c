// Commands: the command line's parser. Every command that is added gets --config and --socket, finds its
// configuration or socket the same way (cli/location.h), and has its wrong usage explained.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/cli/admin_client.h"
#include "daemon/cli/location.h"

namespace CLI {  // NOLINT(readability-identifier-naming): the library's name
class App;
class Option;
}  // namespace CLI

namespace bellhop {

class Commands {
 public:
  // `version` gives what --version prints.
  explicit Commands(std::function<std::string()> version);
  ~Commands();
  Commands(const Commands&) = delete;
  Commands& operator=(const Commands&) = delete;

  // Each adds a command and returns it, for its own options. `run` returns the exit code.
  CLI::App& add(const char* name, const char* summary, std::function<int(const Location&)> run);
  CLI::App& add_with_config(const char* name, const char* summary,
                            std::function<int(const config::Source&)> run);
  // `within_ms` is for finding the admin socket from another one.
  CLI::App& add_admin(const char* name, const char* summary, std::function<int(const AdminClient&)> run,
                      uint64_t within_ms = 5000);
  CLI::App& add_shell(const char* name, const char* summary,
                      std::function<int(const std::string& socket)> run);

  // --broker, --store and --listen. For a command that makes the socket, --socket becomes another name of the
  // last.
  void add_settings(CLI::App& command, bool makes_socket);
  // --json for a command that prints sentences: {"ok", "lines", "errors"} holds what it writes to std::cout
  // and std::cerr.
  void add_json_lines(CLI::App& command);
  // What follows `--` goes to `words` as it was typed. `shown` is its positional in the help.
  void take_words_after_dashes(CLI::App& command, CLI::Option& shown, std::vector<std::string>& words);

  // Once. Adds `help`, parses, and runs the chosen command. Exit code 2: wrong usage.
  int run(std::vector<std::string> arguments);

  // For a command's `run`. Both write to std::cerr and return the exit code.
  int wrong_usage(const std::string& problem) const;
  // Passes the configuration on, or says why there is none. `wanted` is the argument that would name it.
  int with_config(const Result<std::optional<config::Source>>& source, const char* wanted,
                  const std::function<int(const config::Source&)>& run) const;
  // For the `run` of a command with a configuration: the running bellhop's status, as JSON. Waits.
  Result<std::string> ask_status() const;

 private:
  struct Tail {
    CLI::Option* shown;
    std::vector<std::string>* words;
  };

  CLI::App* find(const std::string& name) const;
  std::vector<std::string> names() const;
  std::string unknown_argument() const;
  int not_found(const std::string& why) const;
  int help() const;

  const std::unique_ptr<CLI::App> app_;
  std::map<std::string, std::function<int(const Location&)>> runs_;
  std::map<std::string, Tail> tails_;
  Location location_;
  std::string chosen_, help_topic_;
  bool as_json_lines_ = false;
};

// -n and --limit, from 1. Its default is shown if it is not 0.
CLI::Option* add_limit(CLI::App& command, uint64_t& limit, const char* help, uint64_t most = UINT64_MAX);
CLI::Option* add_json(CLI::App& command, bool& json, const char* help = "Print JSON, for programs");
// An option whose value may be empty. CLI11 would take that for no option at all, though it names the default
// exchange, and `--id "$UNSET"` would select every message.
CLI::Option* add_optional(CLI::App& command, const char* name, std::optional<std::string>& to,
                          const char* type, const char* help);

}  // namespace bellhop
