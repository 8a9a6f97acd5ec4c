// The verdict of `bellhop fleet`: whether all consumers of a queue are set up to read a store's claims.
// Missing data never gives a yes. Pure.
#pragma once

#include "daemon/cli/fleet/reach.h"

namespace bellhop {

struct ReadVerdict {
  enum Kind { yes, unknown, no } kind = yes;  // the worst comes last
  std::string reason = {};
};

// `written` has each of the reached stores as the publisher sees it, with the recipients that it encrypts
// for.
ReadVerdict judge_readers(const VhostView& view, const std::string& name, const ReachedQueue& reached,
                          const std::map<std::string, StoreInfo>& written);

}  // namespace bellhop
