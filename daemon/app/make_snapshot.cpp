#include "daemon/app/make_snapshot.h"

#include <optional>
#include <utility>

#include "config/host_port.h"
#include "daemon/app/open_stores.h"

namespace bellhop {

Result<std::shared_ptr<const Snapshot>> make_snapshot(std::shared_ptr<const config::Config> config,
                                                      Meter& meter, const Snapshot* before) {
  auto made = std::make_shared<Snapshot>();
  made->generation = before == nullptr ? 1 : before->generation + 1;
  if (config->broker.uses_tls()) {
    auto tls = TlsContext::open(config->broker.tls);
    if (!tls) return Error{tls.error()};
    made->tls = std::move(tls.value());
  }
  const auto known =
      before == nullptr ? std::nullopt : std::optional(StoresBefore{*before->config, *before->stores});
  auto stores = open_stores(*config, &meter, known ? &*known : nullptr);
  if (!stores) return Error{stores.error()};
  made->stores = std::move(stores.value());
  made->names = meter.names();
  made->routing = std::make_unique<config::RoutingTable>(
      config, [&names = *made->names](const std::string& route) { return names.route(route); });
  made->origin = config->service + "@" + config::host_name();
  made->config = std::move(config);
  return std::shared_ptr<const Snapshot>(std::move(made));
}

}  // namespace bellhop
