// How a command says what went wrong.
#pragma once

#include <ostream>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/printable.h"

namespace bellhop {

// In one write, so that it stays whole beside a child's output.
inline void print_problem(std::ostream& err, std::string_view text) {
  err << "bellhop: " + printable_line(text) + "\n";
}

// Prints the problem, and returns `exit_code`.
inline int fail_with(int exit_code, std::ostream& err, std::string_view text) {
  print_problem(err, text);
  return exit_code;
}

// A configuration's errors, which name their file themselves. False: there are none.
inline bool print_errors(std::ostream& err, const std::vector<std::string>& errors) {
  for (const std::string& error : errors) err << error << '\n';
  return !errors.empty();
}

}  // namespace bellhop
