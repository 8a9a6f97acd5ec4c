// Who may ask: what the listener says of a peer, before anything of its request is looked at.
#pragma once

#include <optional>

#include "daemon/http_api/call.h"

namespace bellhop {

// The refusal, which is logged, or nothing. A Unix socket's peer was checked when it connected.
// On TCP:
//   403  the request has an Origin: a web page sent it by somebody's browser
//   403  Host is another site's name, which that site may have pointed at this address, and the request has
//        no valid password. A challenge would make the browser ask its user for one, on that site's behalf
//   401  user and password (Basic) are not among the listener's `users`
std::optional<Answer> refusal_of(const Call& call);

}  // namespace bellhop
