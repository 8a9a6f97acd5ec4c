// Which stores a session asks for a claim, and in which order (docs/stores.md, "Errors").
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/base/fixed_wait.h"
#include "daemon/proxy/context/snapshot.h"

namespace bellhop {

// A store that says nothing for so long is told of, and nothing that can go on without it waits for it.
inline const uint64_t stalled_after_ms = fixed_wait_ms("silent_store", 10000);

// Whether consume.stores allows it.
bool may_ask_store(const config::Config& config, const std::string& store);
// The store that the message names, the default store, then the others. `own`: the store that bellhop itself
// put the payload in, else null. It comes first, and consume.stores does not apply then.
std::vector<std::shared_ptr<ClaimStore>> stores_to_ask(const Snapshot& snapshot, const std::string& named,
                                                       const std::shared_ptr<ClaimStore>& own = nullptr);

}  // namespace bellhop
