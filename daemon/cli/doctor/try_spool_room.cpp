#include "daemon/cli/doctor/try_spool_room.h"

#include <fmt/format.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "config/always_spooled.h"
#include "daemon/base/size_text.h"
#include "daemon/cli/admin_client.h"
#include "daemon/spool/disk/payload_folder.h"
#include "daemon/spool/disk/spool_disk.h"

namespace bellhop {

namespace {

// Without its subfolders. 0 if the folder is missing.
uint64_t bytes_of_files_in(const std::string& folder) {
  uint64_t sum = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
    std::error_code size_error;
    const uint64_t bytes = at->file_size(size_error);
    if (!size_error) sum += bytes;
  }
  return sum;
}

uint64_t bytes_of_spool(const config::Spool& spool) {
  return bytes_of_files_in(spool.path) + bytes_of_files_in(PayloadFolder(spool.path).path());
}

// Payloads leave more of the disk free than small messages do.
bool report_payload_room(const config::Spool& spool, const std::string& folder, Findings& findings) {
  const auto disk = read_spool_disk(folder);
  if (!disk) return false;
  const std::string text = fmt::format("{} has {} free, and payloads must leave {} free", spool.path,
                                       size_text(disk->free_bytes), size_text(spool_payloads_free_bytes_min));
  if (disk->free_bytes <= spool_payloads_free_bytes_min) {
    findings.fail("spool", text + ", so every large publish of a spooling route is refused",
                  "make room on that disk");
    return true;
  }
  const uint64_t capacity_bytes = disk->free_bytes - spool_payloads_free_bytes_min + bytes_of_spool(spool),
                 allowed_bytes = spool.max_bytes / 100 * spool_payloads_percent;
  if (capacity_bytes >= allowed_bytes) return false;
  findings.warn("spool",
                fmt::format("{}, so its disk holds at most {} of them, although spool.max_bytes allows {}",
                            text, size_text(capacity_bytes), size_text(allowed_bytes)),
                "make room, or lower spool.max_bytes");
  return true;
}

bool warn_of_small_disk(const config::Spool& spool, const std::string& folder, Findings& findings) {
  const auto disk = read_spool_disk(folder);
  if (!disk) return false;
  const uint64_t capacity_bytes = spool_disk_room_bytes(*disk, bytes_of_spool(spool));
  if (capacity_bytes >= spool.max_bytes) return false;
  findings.warn(
      "spool",
      fmt::format("{} has {} free, so its disk holds a spool of at most {}, and the spool may grow to {}",
                  spool.path, size_text(disk->free_bytes), size_text(capacity_bytes),
                  size_text(spool.max_bytes)),
      "make room, or lower spool.max_bytes");
  return true;
}

// Only the bellhop that has the spool knows how full it is, and whether its writes fail.
bool warn_of_running_spool(const std::string& admin_socket, Findings& findings) {
  if (admin_socket.empty()) return false;
  const auto answer = AdminClient(admin_socket).get("/status", 10'000);
  if (!answer) return false;
  const auto status = nlohmann::json::parse(answer.value().body, nullptr, false);
  if (!status.is_object()) return false;
  bool has_warned = false;
  for (const auto& problem : status.value("problems", nlohmann::json::array())) {
    // Messages that only wait, or are set aside, have other commands.
    if (!problem.is_object() || problem.value("subject", "") != "spool" ||
        problem.value("command", "") != "bellhop doctor")
      continue;
    findings.warn(
        "spool", "the running bellhop reports: " + problem.value("text", ""),
        problem.value("kind", "") == "damaged"
            ? "rescue the messages of the files that end in .damaged, and move those files out of spool.path"
            : "let the broker take the spooled messages; to gain time, make room on the disk or repair "
              "it, and raise spool.max_bytes if the spool has reached that");
    has_warned = true;
  }
  return has_warned;
}

}  // namespace

bool warn_of_spool_room(const config::Config& config, const std::string& folder, Findings& findings) {
  const bool is_small =
      (config::has_local_payloads(config) && report_payload_room(*config.spool, folder, findings)) ||
      warn_of_small_disk(*config.spool, folder, findings);
  return warn_of_running_spool(config.admin.socket, findings) || is_small;
}

}  // namespace bellhop
