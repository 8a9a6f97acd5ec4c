#include "daemon/spool/disk/payload_folder.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "daemon/log/log_line.h"
#include "daemon/log/trouble.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"
#include "proto/claim_frame.h"

namespace bellhop {

Result<void> PayloadFolder::make() const {
  if (::mkdir(path_.c_str(), 0700) != 0 && errno != EEXIST)
    return Error{"the spool's folder for payloads, " + path_ + ", cannot be made: " + errno_text(errno)};
  const FileDescriptor parent(::open((path_ + "/..").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!parent.is_open() || ::fsync(parent.get()) != 0) {
    const std::string reason = errno_text(errno);
    log_warn(
        "the spool's folder cannot be flushed: after a crash of the host a new folder for payloads may be "
        "missing",
        {{"path", path_}, {"reason", reason}});
  }
  return {};
}

void PayloadFolder::remove(const std::string& key) const {
  if (!proto::is_issued_key(key)) return;
  const std::string file = path_ + "/" + proto::object_name(key);
  if (::unlink(file.c_str()) == 0 || errno == ENOENT) return;
  const std::string reason = errno_text(errno);
  tell_trouble("local payload", "", "a local payload cannot be removed, and stays until the next start",
               {{"file", file}, {"reason", reason}});
}

size_t PayloadFolder::remove_all_but(const std::function<bool(const std::string& key)>& is_named) const {
  size_t removed = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator at(path_, error), end; !error && at != end; at.increment(error)) {
    const std::string name = at->path().filename();
    if (proto::is_issued_name(name) && is_named(proto::key_of_object(name))) continue;
    if (::unlink(at->path().c_str()) == 0) ++removed;
  }
  return removed;
}

}  // namespace bellhop
