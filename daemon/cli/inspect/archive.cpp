#include "daemon/cli/inspect/archive.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/cli/inspect/payload_output.h"
#include "daemon/cli/inspect/saved_folder.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

Result<std::unique_ptr<Archive>> Archive::in_new_folder(const config::Config& config) {
  auto search = ObjectSearch::open(config);
  if (!search) return Error{search.error()};
  std::error_code ignored;  // the path is then relative to the working directory
  std::string folder = std::filesystem::temp_directory_path(ignored) / "bellhop-saved-XXXXXX";
  if (::mkdtemp(folder.data()) == nullptr) return Error{folder + ": " + errno_text(errno)};
  auto archive = std::make_unique<Archive>(std::move(folder), std::move(search.value()));
  archive->takes_bare_claims_ = true;
  return archive;
}

Result<void> Archive::save(const MessageView& view, uint64_t number, const std::string& queue,
                           const std::string& vhost) {
  std::string json_path, payload_path;
  do {
    json_path = fmt::format("{}/{:04}.json", folder_, ++last_);
    payload_path = fmt::format("{}/{:04}.payload", folder_, last_);
  } while (::access(json_path.c_str(), F_OK) == 0 || ::access(payload_path.c_str(), F_OK) == 0);
  const auto claim = claim_report_of(view, *search_);
  // The payload comes first, so a .json stands only beside a whole one.
  if (auto saved = save_payload(view, claim ? &claim->object : nullptr, *search_, payload_path); !saved) {
    if (!claim || !takes_bare_claims_) return saved;
    ::unlink(payload_path.c_str());
    payload_path.clear();
  }
  auto json = json_of(view, number, claim ? &*claim : nullptr, std::time(nullptr));
  if (auto added = add_replay_members(json, view, queue, vhost, payload_path); !added) return added;
  if (auto saved = save_text(json_output(json), json_path); !saved) return saved;
  for (const std::string& path : {payload_path, json_path, folder_}) {
    if (path.empty()) continue;
    const FileDescriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file.is_open() || ::fsync(file.get()) != 0) return Error{path + ": " + errno_text(errno)};
  }
  return {};
}

}  // namespace bellhop
