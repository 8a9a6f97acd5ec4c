// Expands ${NAME}, ${NAME:-default} and ${file:/path} in a scalar value. This comes after YAML was parsed, so
// a password may have any character in it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/result.h"

namespace bellhop::config {

// An expanded value that knows where its bytes came from.
struct Expansion {
  std::string text;
  std::vector<bool> is_substituted;  // for each byte: it comes from a ${...}
};

// - ${NAME}: the environment's value, an error when the variable is not set.
// - ${NAME:-default}: the default when the variable is not set or empty. It ends at the first `}`.
// - ${file:/path}: the file's content without one newline at its end, an error when it cannot be read.
// A `$` before anything but `{` is a dollar sign. The result is not expanded again. Errors name the variable
// or the file, never a value. `lacks_file` is set when it is a file that cannot be read. With `missing`, an
// unset variable or an unreadable file stays as it is written, and is added there.
Result<Expansion> expand(std::string_view text, bool* lacks_file = nullptr,
                         std::vector<std::string>* missing = nullptr);

// The first $NAME or $(NAME) that a shell or Kubernetes would replace, because such a variable is set.
struct BareVariable {
  std::string written, name;
};
std::optional<BareVariable> find_bare_variable(std::string_view text);

// The paths of its ${file:...}.
std::vector<std::string> files_in(std::string_view text);

// The ending of `error`, which is about `text` once expanded. It names the variables and files that went into
// the value, unless `error` shows them already. It shows nothing of their content.
std::string sources_for_error(std::string_view text, std::string_view error);

// The part of a value that stands in the file itself: the text around each ${...}, and the default inside.
// Empty when all of it comes from elsewhere.
std::string written_in_file(std::string_view text);

}  // namespace bellhop::config
