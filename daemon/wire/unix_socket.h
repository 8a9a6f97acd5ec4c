// What a Unix stream socket holds for its peer.
#pragma once

#include <cstddef>
#include <optional>

namespace bellhop {

// Gives the socket a send buffer for large bodies. Returns a bound, in bytes: once the socket has taken so
// many by send(), its peer has read everything before them. Nothing for any other kind of socket, which stays
// as it is: a TCP sender cannot tell what its peer has read.
std::optional<size_t> widen_unix_socket(int fd);

}  // namespace bellhop
