#include "daemon/cli/keygen.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <filesystem>

#include "daemon/base/problem_lines.h"
#include "daemon/base/write_fully.h"
#include "daemon/claims/codec/age_crypto.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/os/random_bytes.h"
#include "proto/itinerary.h"

namespace bellhop {

namespace {

// Durable before anybody knows its recipient: without it, what is encrypted for it is lost.
Result<void> save_identity(const std::string& path, const std::string& text) {
  const FileDescriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file.is_open())
    return Error{errno == EEXIST ? "exists, and a key is never overwritten" : errno_text(errno)};
  auto written = write_fully(file.get(), text);
  if (written && ::fsync(file.get()) != 0) written = Error{errno_text(errno)};
  if (!written) {
    ::unlink(path.c_str());
    return written;
  }
  const auto folder_path = std::filesystem::path(path).replace_filename(".");
  const FileDescriptor folder(::open(folder_path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.is_open()) ::fsync(folder.get());  // not every filesystem can
  return {};
}

}  // namespace

int keygen(const std::string& path, std::ostream& out, std::ostream& err) {
  proto::AgeKey secret_key{};
  random_bytes(secret_key);
  const auto identity = AgeIdentity::of(secret_key);
  if (!identity) return fail_with(1, err, identity.error());
  const std::string recipient = proto::age_recipient_text(identity.value().recipient());
  const std::string text = "# created: " + proto::utc_seconds(std::time(nullptr)) +
                           "\n# public key: " + recipient + "\n" + proto::age_identity_text(secret_key) +
                           "\n";
  if (path.empty() || path == "-") {
    if (!(out << text << std::flush))
      return fail_with(1, err, "the key cannot be written to standard output");
    err << "public key: " << recipient << '\n';
    return 0;
  }
  if (const auto saved = save_identity(path, text); !saved)
    return fail_with(1, err, path + ": " + saved.error());
  out << recipient << '\n';
  return 0;
}

}  // namespace bellhop
