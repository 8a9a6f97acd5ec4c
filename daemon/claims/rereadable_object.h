// A LocalObject whose bytes another thread can read by itself, so that an upload needs no copy of them.
#pragma once

#include <functional>

#include "daemon/claims/claim_store.h"

namespace bellhop {

// Any thread; blocking. Returns how many bytes it read: fewer than `count` only at the end. The bytes are not
// verified, so somebody may have changed them.
using Reread = std::function<Result<size_t>(uint64_t offset, uint8_t* into, size_t count)>;

class RereadableObject : public LocalObject {
 public:
  // The result may outlive the object, its name and its store.
  virtual Reread rereader() const = 0;
};

}  // namespace bellhop
