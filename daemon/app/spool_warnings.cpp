#include "daemon/app/spool_warnings.h"

#include <linux/magic.h>
#include <sys/vfs.h>

#include <cerrno>
#include <filesystem>

#include "config/problems.h"
#include "daemon/os/errno_text.h"

namespace bellhop {

namespace {

// Why messages are not safe there, by the kind of file system. Empty: they are.
std::string why_unsafe(uint32_t kind) {
  switch (kind) {
    case TMPFS_MAGIC:
    case RAMFS_MAGIC:
      return "is in memory (tmpfs), so a restart of the host loses messages that were confirmed";
    case OVERLAYFS_SUPER_MAGIC:
      return "is in a container's own layer, so the messages in it are gone with the container";
    case NFS_SUPER_MAGIC:
    case SMB_SUPER_MAGIC:
    case SMB2_SUPER_MAGIC:
    case CIFS_SUPER_MAGIC:
    case CEPH_SUPER_MAGIC:
      return "is on a network file system, whose locks and flushes the database cannot rely on";
    default:
      return {};
  }
}

}  // namespace

std::vector<std::string> spool_warnings(const config::Config& config) {
  if (!config.spool) return {};
  std::vector<std::string> out;
  const std::string folder = "spool: " + config::quoted(config.spool->path);
  struct statfs info{};
  int result = ::statfs(config.spool->path.c_str(), &info);
  if (result != 0 && errno == ENOENT) {
    const std::string parent = std::filesystem::path(config.spool->path).parent_path();
    result = ::statfs(parent.empty() ? "." : parent.c_str(), &info);
  }
  if (result != 0) {
    out.push_back(folder + " cannot be looked at: " + errno_text(errno) +
                  ": create the folder above it, or mount it, before bellhop starts");
  } else if (const std::string why = why_unsafe(static_cast<uint32_t>(info.f_type)); !why.empty()) {
    out.push_back(folder + " " + why + ": put it on a disk of this host");
  }
  if (!config.has_spooling_route())
    out.emplace_back("spool: no route has durability: spool, so only publishes without confirms wait in it");
  return out;
}

}  // namespace bellhop
