// Result<T>: what a fallible function returns. An Error is a sentence for a person: what happened, where,
// what is allowed.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <expected>
#include <string>
#include <utility>

namespace bellhop {

struct Error {
  std::string text;
};

[[noreturn, gnu::cold]] inline void abort_for_misused_result(const Error* error) {
  std::fprintf(stderr, "bellhop: internal error: unchecked result: %s\n",
               error ? error->text.c_str() : "it holds no error");
  std::abort();
}

// Holds a T or an Error. Precondition of value(): ok(); of error(): !ok(). Every build checks both.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : state_(std::in_place, std::move(value)) {}
  Result(Error error) : state_(std::unexpect, std::move(error)) {}

  bool ok() const { return state_.has_value(); }
  explicit operator bool() const { return ok(); }
  T& value() {
    if (!ok()) abort_for_misused_result(&state_.error());
    return *state_;
  }
  const T& value() const {
    if (!ok()) abort_for_misused_result(&state_.error());
    return *state_;
  }
  const std::string& error() const {
    if (ok()) abort_for_misused_result(nullptr);
    return state_.error().text;
  }

 private:
  std::expected<T, Error> state_;
};

template <>
class [[nodiscard]] Result<void> {
 public:
  Result() = default;
  Result(Error error) : error_(std::move(error.text)), ok_(false) {}

  bool ok() const { return ok_; }
  explicit operator bool() const { return ok_; }
  const std::string& error() const {
    if (ok_) abort_for_misused_result(nullptr);
    return error_;
  }

 private:
  std::string error_;
  bool ok_ = true;
};

}  // namespace bellhop
