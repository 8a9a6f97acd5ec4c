#include "daemon/app/open_stores.h"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/claims/transforms.h"

namespace bellhop {

namespace {

// Null: its settings are new, or there is none. An open store can take other keys.
std::shared_ptr<ClaimStore> same_before(const config::Store& store, const StoresBefore* before) {
  if (before == nullptr) return nullptr;
  const auto& all = before->config.stores;
  const auto is_same = [&store](config::Store old) {
    old.compress = store.compress;
    old.encrypt = store.encrypt;
    return old == store;
  };
  return std::none_of(all.begin(), all.end(), is_same) ? nullptr : before->stores.find(store.name);
}

}  // namespace

Result<std::unique_ptr<Stores>> open_stores(const config::Config& config, Meter* meter,
                                            const StoresBefore* before, DriverTable drivers) {
  std::vector<std::shared_ptr<ClaimStore>> all;
  std::vector<std::unique_ptr<StoreBackend>> opened;  // each in its place, else null
  std::vector<std::shared_ptr<const Transforms>> transforms;
  for (const config::Store& each : config.stores) {
    auto own = Transforms::of(each, config.limits);
    if (!own) return Error{own.error()};
    transforms.push_back(std::move(own.value()));
    all.push_back(same_before(each, before));
    opened.emplace_back();
    if (all.back() != nullptr) continue;
    auto made = drivers(each)->open(StoreUse::serve);
    if (!made) return Error{made.error()};
    opened.back() = std::move(made.value());
    opened.back()->use_transforms(transforms.back());
  }
  if (meter != nullptr) meter->add_names(config);
  for (size_t i = 0; i < all.size(); ++i) {
    if (opened[i] == nullptr) continue;
    const std::string& name = config.stores[i].name;
    opened[i]->prepare(before == nullptr || before->stores.find(name) == nullptr);
    if (meter != nullptr) opened[i]->count_in(meter->store(*meter->names()->stores.number(name)));
    all[i] = std::move(opened[i]);
  }
  const std::string& fallback = config.claim_check.store;
  auto stores = std::make_unique<Stores>(std::move(all), fallback, std::move(transforms));
  if (!fallback.empty() && stores->fallback() == nullptr)
    return Error{fmt::format("claim_check.store: there is no store '{}'", fallback)};
  return stores;
}

}  // namespace bellhop
