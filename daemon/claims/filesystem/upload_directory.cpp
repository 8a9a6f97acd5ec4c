#include "daemon/claims/filesystem/upload_directory.h"

namespace bellhop {

namespace {
constexpr std::chrono::milliseconds shared_for_max{20}, shared_on_network_for_max{2000};
}

Result<std::shared_ptr<UploadDirectory>> UploadDirectories::open(const std::string& fresh_key) {
  std::unique_lock lock(mutex_);
  std::shared_ptr<UploadDirectory> last = last_.lock();
  lock.unlock();
  if (last && !last->has_failed &&
      std::chrono::steady_clock::now() - last->opened_at <
          (last->can.is_network ? shared_on_network_for_max : shared_for_max))
    return last;

  auto opened = StoreDirectory::open_marked(place_);
  if (!opened) return Error{opened.error()};
  const Abilities can = abilities_.of(place_, opened.value(), fresh_key);
  auto directory = std::make_shared<UploadDirectory>(std::move(opened.value()), can, place_);
  lock.lock();
  last_ = directory;
  return directory;
}

}  // namespace bellhop
