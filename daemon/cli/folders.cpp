#include "daemon/cli/folders.h"

#include <filesystem>

#include "daemon/base/mount_watch.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/cli/default_sockets.h"

namespace bellhop {

Result<void> make_folders(const config::Config& config) {
  for (const config::Store& store : config.stores) {
    const std::string directory = driver_of(store)->traits.directory;
    if (directory.empty()) continue;
    const auto make = [directory] {
      std::error_code error;
      std::filesystem::create_directories(directory, error);
      return error;
    };
    // A mount that hangs is reported when its store is prepared.
    const auto answer = MountWatch::of(directory)->ask(make, MountWatch::silent_after_ms());
    if (answer && answer.value())
      return Error{"cannot make " + directory + " for the store: " + answer.value().message() +
                   "; --store DIR names another"};
  }
  for (const config::Listen& listen : config.listen) {
    const auto* const socket = std::get_if<config::UnixListen>(&listen);
    if (socket == nullptr) continue;
    if (auto made = make_socket_folder(socket->path); !made) return made;
  }
  return {};
}

}  // namespace bellhop
