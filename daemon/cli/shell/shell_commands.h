// The commands that move messages through the HTTP door of the bellhop that runs: publish, receive and work.
// What they take, and what --help says.
#pragma once

#include <memory>
#include <optional>
#include <span>

namespace CLI {  // NOLINT(readability-identifier-naming): the library's name
class App;
}

namespace bellhop {

class ShellCommands {
 public:
  // Adds them to the program's own. `app` must outlive it.
  explicit ShellCommands(CLI::App& app);
  ~ShellCommands();
  ShellCommands(const ShellCommands&) = delete;
  ShellCommands& operator=(const ShellCommands&) = delete;

  // Once the command line is parsed: the exit code of the chosen command, or nothing if it is none of these.
  std::optional<int> run(std::span<char* const> arguments);

 private:
  struct Parsed;
  const std::unique_ptr<Parsed> parsed_;
};

}  // namespace bellhop
