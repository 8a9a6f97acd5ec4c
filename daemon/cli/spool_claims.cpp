#include "daemon/cli/spool_claims.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>

#include "daemon/ops/errno_text.h"
#include "daemon/ops/trouble.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

void touch(const config::Config& config, Bytes body) {
  if (proto::framing_of(body) != proto::Framing::claim) return;
  const std::string key(as_text(body.subspan(proto::claim_prefix_bytes)));
  if (!proto::is_issued_key(key)) return;
  for (const config::Store& store : config.stores) {
    const auto* const files = std::get_if<config::FilesystemStore>(&store.kind);
    if (files == nullptr || !files->retention_ms) continue;
    const std::string path = files->path + "/" + key;
    if (::utimensat(AT_FDCWD, path.c_str(), nullptr, AT_SYMLINK_NOFOLLOW) == 0 || errno == ENOENT) continue;
    const std::string reason = errno_text(errno);
    tell_trouble("claim not kept", store.name,
                 "retention may remove the payload of a set-aside message; export it",
                 {{"store", store.name}, {"key", key}, {"reason", reason}});
  }
}

}  // namespace

void keep_claims_alive(DiskSpool& spool, const config::Config& config, const std::atomic<bool>& stop) {
  SpoolSelection set_aside;
  set_aside.is_set_aside = true;
  for (uint64_t after_id = 0; !stop;) {
    const auto page = spool.list(set_aside, after_id, 256);
    if (!page || page.value().empty()) return;
    for (const SpoolEntry& entry : page.value()) {
      after_id = entry.id;
      if (entry.body_bytes > proto::claim_prefix_bytes + proto::claim_key_bytes_max) continue;
      if (const auto message = spool.message(entry.id); message && message.value())
        touch(config, message.value()->body);
    }
  }
}

}  // namespace bellhop
