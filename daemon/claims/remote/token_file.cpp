#include "daemon/claims/remote/token_file.h"

#include <sys/stat.h>

#include "config/read_file.h"
#include "proto/text.h"

namespace bellhop {

namespace {
constexpr size_t token_bytes_max = size_t{64} << 10;
}

Result<std::string> read_token(const std::string& path) {
  struct stat found{};
  // A pipe would be waited for.
  if (stat(path.c_str(), &found) != 0 || !S_ISREG(found.st_mode)) return Error{path + " is not a file"};
  auto text = config::read_file(path, token_bytes_max);
  if (!text) return Error{path + " " + text.error()};
  const std::string_view token = trimmed(text.value());
  if (token.empty()) return Error{path + " is empty"};
  return std::string(token);
}

}  // namespace bellhop
