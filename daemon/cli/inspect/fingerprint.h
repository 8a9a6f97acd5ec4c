// Recognises a message that a command has seen before, also as a copy (kept_copy.h). Pure.
#pragma once

#include <cstdint>
#include <unordered_set>

#include "daemon/broker/incoming.h"

namespace bellhop {

// Of the body, the properties and the headers, without those that a delivery or a copy changes.
uint64_t fingerprint_of(const Incoming& message);

class MessageSet {
 public:
  void add(const Incoming& message) { fingerprints_.insert(fingerprint_of(message)); }
  // Removes one of several that are alike. False: it has none.
  bool remove(const Incoming& message);
  size_t size() const { return fingerprints_.size(); }

 private:
  std::unordered_multiset<uint64_t> fingerprints_;
};

}  // namespace bellhop
