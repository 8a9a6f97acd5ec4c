#include "daemon/os/accounts.h"

#include <fmt/format.h>
#include <pwd.h>

#include <cerrno>
#include <limits>
#include <optional>
#include <vector>

#include "daemon/os/errno_text.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr size_t space_bytes_min = 1024, space_bytes_max = 1 << 20;  // a large group has many members

// Calls a reentrant lookup with as much space as the answer needs. Returns `field` of the entry. Without one,
// `error` is 0, or why the host cannot say.
template <typename Value, typename Entry, typename Field, typename Lookup>
std::optional<Value> look_up(int& error, Field Entry::* field, Lookup lookup) {
  for (size_t bytes = space_bytes_min; bytes <= space_bytes_max; bytes *= 2) {
    std::vector<char> space(bytes);
    Entry entry{}, *found = nullptr;
    error = lookup(&entry, space.data(), space.size(), &found);
    if (error == ERANGE || error == EINTR) continue;
    if (error != 0 || found == nullptr) break;
    return found->*field;
  }
  return std::nullopt;
}

// All digits. The largest value is no id: to the system it means "leave it as it is".
std::optional<gid_t> number_of(const std::string& text) {
  const auto number = whole_number<gid_t>(text);
  return number == std::numeric_limits<gid_t>::max() ? std::nullopt : number;
}

}  // namespace

Result<gid_t> group_id(const std::string& text, GroupByName by_name) {
  int error = 0;
  const auto lookup = [&](auto... rest) { return by_name(text.c_str(), rest...); };
  if (const auto id = look_up<gid_t>(error, &group::gr_gid, lookup)) return *id;
  if (const auto number = number_of(text)) return *number;
  // POSIX leaves to each host which of these say that there is no such name.
  if (error == 0 || error == ENOENT || error == ESRCH || error == EBADF || error == EPERM)
    return Error{fmt::format("this host has no group '{}'", text)};
  return Error{fmt::format("cannot look up group '{}': {}", text, errno_text(error))};
}

std::string user_name(uid_t uid) {
  int error = 0;
  const auto lookup = [uid](auto... rest) { return getpwuid_r(uid, rest...); };
  return look_up<std::string>(error, &passwd::pw_name, lookup).value_or("unknown");
}

std::string group_name(gid_t gid) {
  int error = 0;
  const auto lookup = [gid](auto... rest) { return getgrgid_r(gid, rest...); };
  return look_up<std::string>(error, &group::gr_name, lookup).value_or("unknown");
}

}  // namespace bellhop
