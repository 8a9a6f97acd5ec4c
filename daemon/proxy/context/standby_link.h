// StandbyLink: what the relay and the standby tell each other that AMQP cannot express. The frames between
// them are plain AMQP. The writer of a frame adds the entry, and its reader takes it.
//
// One thread (the session's).
#pragma once

#include <memory>
#include <string>
#include <variant>

#include "daemon/claims/claim_store.h"
#include "daemon/proxy/context/by_tag.h"
#include "daemon/spool/spool.h"

namespace bellhop {

struct PublishTerms {
  bool spools = false;  // its route says `durability: spool`
  // The payload that bellhop stored for it, which is removed if the publish is never sent. Null: none.
  std::shared_ptr<ClaimStore> store{};
  std::string key{};
  std::string route{};                    // as SpooledPublish::route
  std::unique_ptr<LocalPayload> local{};  // not null: `store` is Shared::local_payloads
  QuotaShare room{};                      // which the spool has reserved for the publish
};

struct StandbyLink {
  // From the relay, by the publish's number on its channel (Channel::published). Most publishes have none.
  ByTag<PublishTerms> terms;
  // From the standby, by the tag of a basic.ack: the spool has these messages, not the broker.
  ByTag<std::monostate> spool_acks;
  // Likewise of a basic.nack: it is not the broker's, and the standby may be removing the payload.
  ByTag<std::monostate> own_nacks;
};

}  // namespace bellhop
