#include "daemon/app/spool_claims.h"

#include <unistd.h>

#include <cerrno>

#include "daemon/app/spool_at_rest.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/log/trouble.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

Result<void> touch_claim(const TouchPayload& touch, Bytes body) {
  if (proto::framing_of(body) != proto::Framing::claim) return {};
  const std::string key(as_text(body.subspan(proto::claim_prefix_bytes)));
  return proto::is_issued_key(key) ? touch(proto::object_name(key)) : Result<void>();
}

}  // namespace

Result<void> renew_payloads(DiskSpool& spool, const std::string& name, const TouchPayload& touch,
                            const std::atomic<bool>& stop) {
  const auto failure = [&name](const std::string& why) {
    return Error{"store '" + name +
                 "': the payloads of spooled messages cannot be kept from retention: " + why};
  };
  Result<void> outcome;
  for (uint64_t after_id = 0; !stop;) {
    const auto page = SpoolAdmin(spool).list({}, after_id, 256);
    if (!page) return failure(page.error());
    if (page.value().empty()) return outcome;
    for (const SpoolEntry& entry : page.value()) {
      after_id = entry.id;
      if (!entry.local_store.empty()) continue;  // its payload is in no store yet
      if (entry.body_bytes > proto::claim_prefix_bytes + proto::claim_key_bytes_max) continue;
      const auto message = SpoolAdmin(spool).message(entry.id);
      if (!message) return failure(message.error());
      if (!message.value()) continue;
      if (const auto touched = touch_claim(touch, message.value()->publish.body); !touched)
        outcome =
            failure("message " + std::to_string(entry.id) + ": " + touched.error() + "; export and drop it");
    }
  }
  return failure("bellhop ends");
}

Result<void> renew_payloads_at_rest(const config::Config& config, const std::string& name,
                                    const TouchPayload& touch) {
  if (!config.spool) return {};
  const auto is_in_use = SpoolFolder::is_in_use(config.spool->path);
  if (!is_in_use && (::access((config.spool->path + "/lock").c_str(), F_OK) == 0 || errno != ENOENT))
    log_warn("the spool cannot be read, so its messages' payloads are swept like any other",
             {{"reason", is_in_use.error()}});
  if (!is_in_use || is_in_use.value()) return {};
  const auto spool = open_spool_at_rest(*config.spool);
  if (!spool) return Error{spool.error()};
  const std::atomic<bool> stop = false;
  return renew_payloads(*spool.value(), name, touch, stop);
}

void keep_claims_alive(DiskSpool& spool, const config::Config& config, const std::atomic<bool>& stop) {
  for (const config::Store& store : config.stores) {
    const TouchPayload touch = driver_of(store)->traits.touch;
    if (!touch) continue;
    if (const auto renewed = renew_payloads(spool, store.name, touch, stop); !renewed && !stop)
      tell_trouble("claim not kept", store.name,
                   "retention may remove the payload of a spooled message; export it",
                   {{"store", store.name}, {"reason", renewed.error()}});
  }
}

}  // namespace bellhop
