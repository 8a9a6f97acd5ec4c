// Turns a spooled message with a local claim into one with an ordinary claim. Pure.
#pragma once

#include "daemon/claims/claim_store.h"
#include "daemon/spool/spool.h"

namespace bellhop {

// The claim's headers keep their places among the others, which had_no_table() depends on. A message whose
// headers had no room for them stays without them. Precondition: publish.local.
void put_uploaded_claim(SpooledPublish& publish, const Claim& claim);

}  // namespace bellhop
