#include "daemon/claims/filesystem/bare_mount_point.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "proto/text.h"

namespace bellhop {

namespace {

// Whether the mount that holds `folder`, a real path that ends in a slash, shows a folder from another place.
bool is_mounted_from_elsewhere(std::string_view folder) {
  std::string listed;  // as proc(5) writes paths
  for (const char c : folder)
    listed += std::string_view(" \t\n\\").contains(c) ? fmt::format("\\{:03o}", int{c}) : std::string(1, c);
  bool is_from_elsewhere = false;
  std::ifstream mounts("/proc/self/mountinfo");
  for (std::string line; std::getline(mounts, line);) {
    std::string skipped, source, point;
    std::istringstream(line) >> skipped >> skipped >> skipped >> source >> point;
    if (listed.starts_with(point + "/")) is_from_elsewhere = !source.ends_with(point);
  }
  return is_from_elsewhere;
}

}  // namespace

bool may_be_bare_mount_point(const std::string& directory) {
  struct stat own{};
  struct stat root{};
  if (::stat(directory.c_str(), &own) != 0 || ::stat("/", &root) != 0 || own.st_dev != root.st_dev)
    return false;
  std::string own_folders = ".:/tmp";
  for (const char* const variable : {"TMPDIR", "STATE_DIRECTORY"}) {
    if (const char* const value = std::getenv(variable)) own_folders.append(":").append(value);
  }
  std::error_code error;
  const std::string real = std::filesystem::canonical(directory, error).string() + "/";
  for (std::string_view rest = own_folders; !rest.empty();) {
    const std::string folder = std::filesystem::canonical(take_part(rest, ':'), error).string();
    if (!error && folder != "/" && real.starts_with(folder + "/")) return false;
  }
  return !is_mounted_from_elsewhere(real);
}

}  // namespace bellhop
