#include "daemon/cli/doctor/try_host.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "config/always_spooled.h"
#include "config/host_port.h"
#include "config/own_address.h"
#include "daemon/base/shell_word.h"
#include "daemon/base/size_text.h"
#include "daemon/base/write_fully.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/cli/admin_client.h"
#include "daemon/cli/doctor/try_spool_room.h"
#include "daemon/os/accounts.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/scratch_file.h"
#include "daemon/os/socket_address.h"
#include "daemon/spool/disk/payload_folder.h"
#include "daemon/spool/disk/spool_disk.h"
#include "daemon/spool/disk/spool_folder.h"
#include "daemon/spool/disk/spool_owner.h"

namespace bellhop {

namespace {

std::string parent_of(std::string path) {
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  const std::string parent = std::filesystem::path(path).parent_path().string();
  return parent.empty() ? "." : parent;
}

std::string folder_fix(const std::string& folder) {
  return fmt::format("`sudo install -d -o {} {}`, or run this as bellhop's user", ::geteuid(),
                     shell_word(folder));
}

// Creates a file there, flushes it and removes it.
Result<void> try_to_write_in(const std::string& folder) {
  std::string name = folder + "/.bellhop-doctor-XXXXXX";
  const FileDescriptor file(::mkostemp(name.data(), O_CLOEXEC));
  if (!file.is_open()) return Error{"cannot write in " + folder + ": " + errno_text(errno)};
  ::unlink(name.c_str());
  const Result<void> written = write_fully(file.get(), std::string_view("bellhop"));
  if (written && ::fsync(file.get()) == 0) return {};
  return Error{"cannot write in " + folder + ": " + (written ? errno_text(errno) : written.error())};
}

// A folder that is missing or read-only is among the configuration's warnings.
void try_scratch_disk(const config::Config& config, Findings& findings) {
  // Payloads above the first size need a scratch file, and one upload takes up to the second.
  constexpr uint64_t useless_bytes = uint64_t{1} << 20, upload_bytes = uint64_t{80} << 20;
  std::error_code error;
  const auto space = std::filesystem::space(scratch_folder(), error);
  if (error || space.capacity == 0) return;
  const bool is_full = space.available <= useless_bytes;
  const bool has_bucket = std::ranges::any_of(
      config.stores, [](const config::Store& store) { return driver_of(store)->traits.needs_scratch; });
  const std::string text = fmt::format("the scratch disk at {} (TMPDIR) {} {} free", scratch_folder(),
                                       is_full ? "is full, with" : "has only", size_text(space.available));
  const char* const fix = "make room there, or set TMPDIR to a folder on a larger disk";
  if (is_full && has_bucket)
    findings.fail("scratch", text + ", so no payload above 1 MiB reaches a bucket", fix);
  else if (is_full || (has_bucket && space.available < upload_bytes))
    findings.warn("scratch", text + ", so large bodies may be refused", fix);
}

// Root can open any spool, so under sudo the trial says nothing about the service.
void warn_of_roots_spool(const std::string& path, Findings& findings) {
  const auto user = intended_spool_user(path);
  if (!user) return;
  const AsOwner as_user(user);
  if (const auto problem = find_owner_problem(path, user->uid))
    findings.warn("spool", problem->text, problem->remedy);
}

// bellhop makes a missing folder in the spool's, which has been tried. Root can write anywhere, so under sudo
// the service's user tries it.
void try_payload_folder(const std::string& spool_path, Findings& findings) {
  const std::string folder = PayloadFolder(spool_path).path();
  struct stat status{};
  if (::lstat(folder.c_str(), &status) != 0 && errno == ENOENT)
    return findings.skip("spool", folder + ": `bellhop run` makes this folder for the local payloads");
  const Result<void> written = [&] {
    const AsOwner as_owner(spool_owner_to_act_as(spool_path));
    return try_to_write_in(folder);
  }();
  if (written) return findings.ok("spool", folder + " can be written");
  findings.fail(
      "spool", written.error() + ", so every large publish of a spooling route is refused",
      "make it a folder that only bellhop's user can read and write, and reload; keep the files in it");
}

class HostTrial {
 public:
  HostTrial(const config::Config& config, bool run_makes_folders, Findings& findings)
      : findings_(findings),
        run_makes_folders_(run_makes_folders),
        has_admin_socket_(!config.admin.socket.empty()),
        is_running_(has_admin_socket_ && AdminClient(config.admin.socket).get("/healthz", 10'000).ok()) {}

  void try_socket(const std::string& path, const std::string& group) {
    if (const auto id = group.empty() ? Result<gid_t>(0) : group_id(group); !id)
      return findings_.fail("socket", path + ": " + id.error(), "`sudo groupadd " + shell_word(group) + "`");
    struct stat status{};
    if (::lstat(path.c_str(), &status) == 0 && !S_ISSOCK(status.st_mode))
      return findings_.fail("socket", path + " exists and is not a socket",
                            "remove it, or choose another path");
    const int error = try_to_connect(path);
    if (error == 0 || error == EAGAIN)
      return report_in_use("socket", path, "stop that process, or choose another path");
    if (error == EACCES)
      return findings_.fail("socket", path + ": " + errno_text(error), "run this as bellhop's user");
    const std::string folder = parent_of(path);
    if (run_makes_folders_ && ::access(folder.c_str(), F_OK) != 0)
      return findings_.skip("socket", path + ": `bellhop run` makes its folder");
    if (const auto written = try_to_write_in(folder); !written)
      return findings_.fail("socket", path + ": " + written.error(), folder_fix(folder));
    findings_.ok("socket", path + " can be made");
  }

  void try_port(const std::string& host, uint16_t port, bool is_brokers = false) {
    const std::string shown = config::show_host_port(host, port);
    const Result<AddressList> addresses = resolve(host, port);
    if (!addresses)
      return findings_.fail("socket", shown + ": " + addresses.error(), "name an address of this host");
    const addrinfo& address = *addresses.value();
    const FileDescriptor socket(::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    if (socket.is_open() && ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        ::bind(socket.get(), address.ai_addr, address.ai_addrlen) == 0)
      return findings_.ok("socket", shown + " is free");
    const int error = errno;
    if (error == EADDRINUSE)
      return report_in_use("socket", shown,
                           is_brokers ? "choose a port that the broker does not use"
                                      : "stop that process, or choose another port");
    findings_.fail("socket", shown + ": " + errno_text(error),
                   error == EACCES ? "choose a port from 1024 on" : "name an address of this host");
  }

  void try_spool(const config::Config& config) {
    const config::Spool& spool = *config.spool;
    if (const auto problem = find_owner_problem(spool.path, ::geteuid()))
      return findings_.fail("spool", problem->text, problem->remedy);
    warn_of_roots_spool(spool.path, findings_);
    const bool exists = ::access(spool.path.c_str(), F_OK) == 0;
    const std::string folder = exists ? spool.path : parent_of(spool.path);  // bellhop makes the last part
    const bool has_warned = warn_of_spool_room(config, folder, findings_);
    if (const auto written = try_to_write_in(folder); !written) {
      const auto disk = read_spool_disk(folder);
      return findings_.fail(
          "spool", written.error(),
          disk && disk->free_bytes == 0 ? "make room on that disk" : folder_fix(spool.path));
    }
    if (config::has_local_payloads(config)) try_payload_folder(spool.path, findings_);
    if (has_warned && is_running_) return;
    if (const auto is_in_use = SpoolFolder::is_in_use(spool.path); is_in_use && is_in_use.value())
      return report_in_use("spool", spool.path, "give each bellhop a spool.path of its own");
    if (!has_warned) findings_.ok("spool", spool.path + " can be written");
  }

 private:
  void report_in_use(const char* check, const std::string& what, const char* fix) {
    if (is_running_)
      findings_.ok(check, what + " is in use, and bellhop is running");
    else if (has_admin_socket_)
      findings_.fail(check, what + " is in use by another process", fix);
    else
      findings_.warn(check, what + " is in use",
                     std::string("if the process that uses it is not this bellhop, ") + fix);
  }

  Findings& findings_;
  const bool run_makes_folders_, has_admin_socket_, is_running_;
};

}  // namespace

void try_host(const config::Config& config, bool run_makes_folders, Findings& findings) {
  for (const std::string& text : config::listeners_on_brokers_address(config))
    findings.warn("socket", text, "");
  HostTrial trial(config, run_makes_folders, findings);
  for (const config::Listen& listen : config.listen) {
    if (const auto* const socket = std::get_if<config::UnixListen>(&listen))
      trial.try_socket(socket->path, socket->group);
    if (const auto* const tcp = std::get_if<config::TcpListen>(&listen))
      trial.try_port(tcp->host, tcp->port, config::is_brokers_address(config.broker, tcp->host, tcp->port));
  }
  if (!config.admin.socket.empty()) trial.try_socket(config.admin.socket, "");
  if (config.admin.tcp) trial.try_port(config.admin.tcp->host, config.admin.tcp->port);
  if (config.spool) trial.try_spool(config);
  try_scratch_disk(config, findings);
}

}  // namespace bellhop
