#include "daemon/uploads/local_store.h"

#include "daemon/claims/filesystem/filesystem_store.h"
#include "daemon/spool/payload_folder.h"

namespace bellhop {

std::shared_ptr<StoreBackend> make_local_store(const std::string& spool_path) {
  StorePlace place;
  place.name = "(spool)";  // no configured store can have this name
  place.path = PayloadFolder(spool_path).path();
  place.mode = 0600;
  place.marker_required = place.makes_marker = false;
  return std::make_shared<FilesystemStore>(std::move(place), proto::KeyRule::issued, std::nullopt);
}

}  // namespace bellhop
