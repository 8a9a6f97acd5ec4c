#include "daemon/app/announce.h"

#include "daemon/base/version_number.h"
#include "daemon/broker/sidecar_info.h"
#include "daemon/claims/transforms.h"
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

void announce_sidecar(const Snapshot& snapshot) {
  const config::Config& config = *snapshot.config;
  SidecarInfo info{config.service, version_number()};
  std::vector<std::weak_ptr<ClaimStore>> stores;
  for (const auto& store : stores_to_ask(snapshot, "")) {
    stores.emplace_back(store);
    info.stores.push_back({store->name(), "", store->endpoint_id()});
    const auto configured = std::ranges::find(config.stores, store->name(), &config::Store::name);
    for (const proto::AgeKey& secret_key : configured->encrypt.identities) {
      if (const auto identity = AgeIdentity::of(secret_key))
        info.stores.back().recipients.push_back(proto::age_recipient_text(identity.value().recipient()));
    }
  }
  // A directory may be mounted later, so each connection reads the ids anew.
  set_own_sidecar_info([info, stores] {
    SidecarInfo now = info;
    for (size_t i = 0; i < stores.size(); ++i) {
      if (const auto store = stores[i].lock()) now.stores[i].id = store->place_id();
    }
    return now;
  });
}

}  // namespace bellhop
