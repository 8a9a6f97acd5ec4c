// NameLookup resolves a broker's name for a loop. A lost packet costs a lookup seconds, and libuv's pool runs
// only two at once. So lookups have a bounded pool of their own, whose threads end when idle.
#pragma once

#include "daemon/broker/address.h"
#include "daemon/os/mailbox.h"

namespace bellhop {

// One thread: the loop's.
class NameLookup {
 public:
  using Done = std::function<void(Result<std::vector<Address>>)>;

  // Takes over `mailbox`, which calls `done` once. `done` may destroy the lookup.
  NameLookup(std::shared_ptr<Mailbox> mailbox, const config::BrokerUrl& url, Done done);
  // Does not wait for the resolver. `done` is not called any more.
  ~NameLookup();
  NameLookup(const NameLookup&) = delete;
  NameLookup& operator=(const NameLookup&) = delete;

 private:
  const std::shared_ptr<Mailbox> mailbox_;
  std::shared_ptr<const bool> lifetime_ = std::make_shared<bool>();
};

}  // namespace bellhop
