#include "daemon/cli/default_sockets.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

constexpr const char* system_folder = "/run/bellhop";

bool may_write_in(const char* folder) {
  return folder != nullptr && folder[0] == '/' && ::faccessat(AT_FDCWD, folder, W_OK | X_OK, AT_EACCESS) == 0;
}

std::string personal_folder() {
  // After `su` the variable may still name the other user's folder.
  if (const char* const runtime = std::getenv("XDG_RUNTIME_DIR"); may_write_in(runtime))
    return std::string(runtime) + "/bellhop";
  const char* const temporary = std::getenv("TMPDIR");
  return std::string(may_write_in(temporary) ? temporary : "/tmp") + "/bellhop-" +
         std::to_string(::geteuid());
}

// In /tmp anybody could have made it first, to get this user's messages.
bool is_own_folder(const std::string& folder) {
  struct stat status{};
  return ::lstat(folder.c_str(), &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == ::geteuid() &&
         (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

}  // namespace

std::string default_socket_to_serve() {
  const bool is_usable = may_write_in(::access(system_folder, F_OK) == 0 ? system_folder : "/run");
  return (is_usable ? system_folder : personal_folder()) + "/" + client_socket_name;
}

std::string default_socket_to_ask(const char* name) {
  std::string system = std::string(system_folder) + "/" + name;
  if (::access(system.c_str(), F_OK) == 0) return system;
  const std::string folder = personal_folder(), personal = folder + "/" + name;
  return is_own_folder(folder) && ::access(personal.c_str(), F_OK) == 0 ? personal : system;
}

Result<void> make_socket_folder(const std::string& socket) {
  const std::string folder = std::filesystem::path(socket).parent_path().string();
  if (folder == personal_folder()) {
    if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST)
      return Error{"cannot make " + folder + ": " + errno_text(errno) +
                   "; --listen PATH names another socket"};
    if (is_own_folder(folder)) return {};
    return Error{folder + " is not this user's alone: remove it, or name another socket with --listen PATH"};
  }
  std::error_code error;
  if (!folder.empty()) std::filesystem::create_directories(folder, error);
  if (error) return Error{"cannot make " + folder + " for the socket: " + error.message()};
  return {};
}

}  // namespace bellhop
