// Whose a spool's files are. They have the mode 0600, so a spool works for one user only, and a bellhop that
// once ran as root leaves files that the service cannot open. All calls block.
#pragma once

#include <optional>
#include <string>

#include "daemon/os/file_owner.h"

namespace bellhop {

// The file that every bellhop creates first in a spool's folder.
inline constexpr const char* spool_lock_name = "lock";

struct OwnerProblem {
  std::string text;  // names a file and its owner
  std::string remedy;
};

// By the path alone, so the spool need not exist.
std::string folder_above(const std::string& spool_path);

// Looks at the folder and at the spool's files in it and below it, and reports the first one that belongs to
// another user and is closed to this thread. `uid` is the user that this thread acts as.
std::optional<OwnerProblem> find_owner_problem(const std::string& spool_path, uid_t uid);

// For root: the user that the spool seems to be meant for, by its folder, or else by the folder above it.
std::optional<FileOwner> intended_spool_user(const std::string& spool_path);

// For a one-off command of root's: the user whose sidecar has used the spool. Nothing: the command keeps its
// own user, because it is not root's, or because only root can open the whole spool.
std::optional<FileOwner> spool_owner_to_act_as(const std::string& spool_path);

}  // namespace bellhop
