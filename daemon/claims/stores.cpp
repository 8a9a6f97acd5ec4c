#include "daemon/claims/stores.h"

#include <algorithm>

namespace bellhop {

std::shared_ptr<ClaimStore> Stores::find(std::string_view name) const {
  const auto found = std::ranges::find(stores_, name, &ClaimStore::name);
  return found == stores_.end() ? nullptr : *found;
}

void Stores::use_transforms() const {
  for (size_t i = 0; i < transforms_.size(); ++i) stores_[i]->use_transforms(transforms_[i]);
}

}  // namespace bellhop
