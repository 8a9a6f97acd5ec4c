// A spooled message's payload must outlast the sweeps of every host that shares its store.
#pragma once

#include <atomic>
#include <string>

#include "config/config.h"
#include "daemon/claims/renew_payloads.h"
#include "daemon/spool/disk/spool_admin.h"

namespace bellhop {

// Gives the payloads of all spooled messages today's date, in the store `name`.
// Waits for spool and store. Errors: the spool cannot be read, a date cannot be set, `stop` became true.
Result<void> renew_payloads(DiskSpool& spool, const std::string& name, const TouchPayload& touch,
                            const std::atomic<bool>& stop);

// The same for a spool that no bellhop has open; a running one does it itself. Does nothing
// when `config` has no spool, or this host has none. Warns of one that this user cannot open.
Result<void> renew_payloads_at_rest(const config::Config& config, const std::string& name,
                                    const TouchPayload& touch);

// Gives the payloads of spooled claims today's date, in all stores that can: `bellhop sweep` needs no
// retention. Logs what fails. Waits for the spool and the stores; ends early once `stop` is true.
void keep_claims_alive(DiskSpool& spool, const config::Config& config, const std::atomic<bool>& stop);

}  // namespace bellhop
