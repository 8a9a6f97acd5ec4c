// A number that is the same for each delivery of one attempt of a message, whatever the broker counts in its
// headers meanwhile. It comes from the message id, else from the whole message. Pure; hot path.
#pragma once

#include "daemon/pipeline/attempt.h"

namespace bellhop {

// Without a message id, each frame of the body has to follow through identity_with().
uint64_t identity_of(std::string_view vhost, const Attempt& attempt);
uint64_t identity_with(uint64_t identity, Bytes more);

}  // namespace bellhop
