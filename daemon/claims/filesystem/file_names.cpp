#include "daemon/claims/filesystem/file_names.h"

#include <fmt/format.h>
#include <limits.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include <sys/random.h>
#include <tuple>
#include "proto/claim_frame.h"
#include "proto/text.h"
#include "proto/uuid.h"

namespace bellhop {

namespace {

constexpr std::string_view unfinished_prefix = ".bellhop-upload.", partial_suffix = ".partial";
constexpr size_t dashed_key_bytes = 36;

bool is_host_character(char c) {
  return is_alphanumeric(c) || c == '-' || c == '_';
}

bool is_partial_name(std::string_view name) {
  return name.ends_with(partial_suffix) && proto::is_own_name(name.substr(0, dashed_key_bytes));
}

}  // namespace

bool is_unfinished_name(std::string_view name) {
  if (!take_prefix(name, unfinished_prefix)) return false;
  const size_t host_end = name.find('.');
  if (host_end == std::string_view::npos) return false;
  const std::string_view host = name.substr(0, host_end);
  name.remove_prefix(host_end + 1);
  const size_t process_end = name.find('.');
  if (process_end == std::string_view::npos) return false;
  const std::string_view process = name.substr(0, process_end);
  return std::ranges::all_of(host, is_host_character) && !process.empty() &&
         process.find_first_not_of("0123456789") == std::string_view::npos &&
         proto::is_issued_name(name.substr(process_end + 1));
}

FileKind kind_of_file(std::string_view name) {
  if (proto::is_own_name(name)) return FileKind::object;
  return is_unfinished_name(name) || is_partial_name(name) ? FileKind::unfinished : FileKind::foreign;
}

std::string_view object_of_file(std::string_view name) {
  if (proto::is_own_name(name)) return name;
  if (is_partial_name(name)) return name.substr(0, dashed_key_bytes);
  if (!is_unfinished_name(name)) return {};
  name.remove_prefix(unfinished_prefix.size());
  take_part(name, '.');  // the host
  take_part(name, '.');  // the process
  return name;
}

std::string unfinished_name(const std::string& key) {
  std::array<char, HOST_NAME_MAX + 1> host{};
  gethostname(host.data(), host.size() - 1);
  std::string shown(host.data());
  std::replace_if(shown.begin(), shown.end(), [](char c) { return !is_host_character(c); }, '_');
  return fmt::format("{}{}.{}.{}", unfinished_prefix, shown, getpid(), key);
}

std::string plain_uuid() {
  proto::UuidGenerator uuids(
      [](std::span<uint8_t> into) { std::ignore = getrandom(into.data(), into.size(), GRND_NONBLOCK); });
  return std::string(proto::view(uuids.next()));
}

}  // namespace bellhop
