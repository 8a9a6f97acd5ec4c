// ChildProcess: the command that `bellhop work` runs for one message. It has a process group of its own:
// Ctrl-C does not reach it, and a kill reaches all that it has started. Its output passes through this
// process, which so learns of a full disk even where a script ignores it. One thread, which outlives it.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/os/file_descriptor.h"
#include "proto/result.h"

namespace bellhop {

// Looks for `program` as ChildProcess::start() would, without running it.
Result<void> find_program(const std::string& program);

class ChildProcess {
 public:
  struct Exit {
    bool is_signal;
    int number;  // the exit code, or the signal
  };

  // `output_fd` gets the command's standard output, as long as that has at most `output_bytes_max`.
  ChildProcess(int output_fd, uint64_t output_bytes_max)
      : output_fd_(output_fd), room_bytes_(output_bytes_max) {}
  // Kills what is left of the process group.
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  // Once. Looks for the program in PATH. Error: it did not start.
  Result<void> start(std::vector<std::string> command, std::vector<std::string> environment, int input_fd);
  // Waits for output, for `wake_fds` or for `ms`, and passes output on. Error: output_fd does not take it.
  Result<void> pump(std::array<int, 2> wake_fds, int ms);
  // Nothing: it runs. After exit code 0 that includes whatever still has its standard output open.
  std::optional<Exit> exit();
  bool has_written_too_much() const { return has_written_too_much_; }
  // Its standard error, shortened to fit a reason.
  std::string last_errors() const;

 private:
  Result<void> pass_output();
  void pass_errors();

  const int output_fd_;
  uint64_t room_bytes_;
  bool has_written_too_much_ = false;
  pid_t pid_ = -1;
  FileDescriptor output_, errors_;
  std::string last_errors_;
};

}  // namespace bellhop
