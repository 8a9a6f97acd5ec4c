// A failure's reason is often a stack trace of Python, Java, Node, Ruby, PHP, .NET or Go. These functions
// find its exceptions, and shorten it without losing them. They take any bytes, in linear time. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace bellhop::proto {

// Of a reason in a header or a run event.
inline constexpr size_t reason_bytes_max = 1024;
// What shortened_reason() puts in the place of whole lines, and of a part of one line.
inline constexpr std::string_view omitted_lines = "\n  [...]\n", omitted_words = " [...] ";

// Views into the reason.
struct ExceptionLine {
  std::string_view line, type;
  std::string_view message;  // only its first line
  bool is_cause = false;     // of an exception above it
};

// Without bellhop's own "exhausted 3 attempts: ", "expired: " and "exit code 1: ".
std::string_view without_preamble(std::string_view reason);
// The first and the last exception, in the order of the text: none, one or two.
std::vector<ExceptionLine> exceptions_in(std::string_view reason);
// At most `bytes_max` bytes: both ends, and the lines of exceptions_in(). No character is split.
std::string shortened_reason(std::string_view reason, size_t bytes_max = reason_bytes_max);

}  // namespace bellhop::proto
