// Files that root creates in a store or a spool are closed to a sidecar that runs as another user. So a
// one-off command takes that user's ids while it creates them, and never has to change an owner afterwards.
// `bellhop run` keeps its user. Any thread; the calls that look at a folder block.
#pragma once

#include <sys/stat.h>
#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace bellhop {

struct FileOwner {
  uid_t uid;
  gid_t gid;         // of new files
  gid_t folder_gid;  // which may be what lets this user into the folder
};

// For `bellhop run`, before it opens a store or a spool. From then on, owner_to_act_as() gives nothing.
void keep_own_user();
bool keeps_own_user();

// The user of a folder: its owner or, if that is root, the owner of `sidecars_file`, which a sidecar creates
// in the folder. Nothing: both are root's, or this process does not run as root.
std::optional<FileOwner> other_user_of(int folder_fd, const char* sidecars_file);
// The same, if this process is a one-off command and that user may create files in the folder.
std::optional<FileOwner> owner_to_act_as(int folder_fd, const char* sidecars_file);

// While it lives, this thread uses files as `owner`, and so do the threads that it starts, for their whole
// life. It does nothing without an owner, or if the process lacks CAP_SETUID. It preserves errno.
//
// seteuid() would switch every thread, and would wait for one that hangs on a dead mount.
class AsOwner {
 public:
  explicit AsOwner(const std::optional<FileOwner>& owner);
  ~AsOwner();
  AsOwner(const AsOwner&) = delete;
  AsOwner& operator=(const AsOwner&) = delete;

 private:
  bool is_active_ = false;
  uid_t uid_before_ = 0;
  gid_t gid_before_ = 0;
  std::vector<gid_t> groups_before_;
};

// Whether this thread lacks a permission (R_OK, W_OK, X_OK). Other errors, such as a missing file, are false.
bool is_denied(int folder_fd, const char* path, int access);

// "uid 1000 (app)"
std::string shown_user(uid_t uid);
// "uid 1000 (app), gid 1000 (app), mode 0600"
std::string owner_and_mode(const struct stat& status);
// A command for a person, in backticks: `sudo chown OPTIONS UID FOLDER`. `options` may be empty.
std::string chown_command(const std::string& options, uid_t uid, const std::string& folder);

}  // namespace bellhop
