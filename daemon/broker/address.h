// An address to connect to, of TCP or a Unix socket, and how host names become addresses.
#pragma once

#include <netdb.h>
#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "config/config.h"
#include "daemon/os/file_descriptor.h"
#include "proto/result.h"

namespace bellhop {

struct Address {
  sockaddr_storage storage{};
  socklen_t size = 0;

  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  int family() const { return storage.ss_family; }
  // `127.0.0.1:5672`, `[::1]:5672`, `/run/broker.sock`
  std::string text() const;

  // Reads an IPv4 or IPv6 literal, with or without brackets. Gives nothing for anything else, which is a
  // name.
  static std::optional<Address> from_literal(const std::string& host, uint16_t port);
  // Precondition: `path` fits into a sockaddr_un and has no NUL in it.
  static Address from_path(const std::string& path);
  // Where a broker is; nothing when its URL has a name that must be resolved.
  static std::optional<Address> without_lookup(const config::BrokerUrl& url);
  // Blocks. Returns at least one address, in the resolver's order.
  static Result<std::vector<Address>> resolve(const std::string& host, uint16_t port);
};

// Begins to connect: non-blocking, close-on-exec, TCP_NODELAY. A closed descriptor is a failure, with errno.
// `connected`: whether the connection is there already; otherwise it is there, or has failed, once the
// descriptor is writable (connect_outcome). `delays_acks`: TCP's first ACKs wait to travel with data.
FileDescriptor begin_connect(const Address& address, bool& connected, bool delays_acks = false);
// TCP_QUICKACK; nothing on other sockets. A peer with Nagle's algorithm sends the rest of its answer only
// after an ACK.
void set_quick_acks(int fd, bool are_quick);
// What came of a connection whose descriptor became writable: 0, or the errno of the failure.
int connect_outcome(int fd);

}  // namespace bellhop
