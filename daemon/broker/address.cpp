#include "daemon/broker/address.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/un.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "daemon/os/socket_address.h"

namespace bellhop {
namespace {

void set_port(Address& address, uint16_t port) {
  if (address.family() == AF_INET) {
    reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = htons(port);
  } else {
    reinterpret_cast<sockaddr_in6*>(&address.storage)->sin6_port = htons(port);
  }
}

enum class ConnectedTo { none, itself, other };  // none: not connected yet, or the connect failed

// A connect to a free port of this host's own ephemeral range can meet itself. Such a connection answers, but
// it is no broker.
ConnectedTo peer_of(int fd) {
  Address own, peer;  // of a Unix socket: nameless and named
  socklen_t own_size = sizeof own.storage, peer_size = sizeof peer.storage;
  if (::getpeername(fd, reinterpret_cast<sockaddr*>(&peer.storage), &peer_size) != 0)
    return ConnectedTo::none;
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&own.storage), &own_size) != 0) return ConnectedTo::other;
  return own_size == peer_size && std::memcmp(&own.storage, &peer.storage, own_size) == 0
             ? ConnectedTo::itself
             : ConnectedTo::other;
}

}  // namespace

std::string Address::text() const {
  if (family() == AF_UNIX) return reinterpret_cast<const sockaddr_un*>(&storage)->sun_path;
  return family() == AF_INET || family() == AF_INET6 ? address_text(storage) : "?";
}

Address Address::from_path(const std::string& path) {
  Address address;
  auto* const local = reinterpret_cast<sockaddr_un*>(&address.storage);
  local->sun_family = AF_UNIX;
  std::memcpy(local->sun_path, path.data(), std::min(path.size(), sizeof local->sun_path - 1));
  address.size = sizeof(sockaddr_un);
  return address;
}

std::optional<Address> Address::from_literal(const std::string& host, uint16_t port) {
  std::string bare = host;
  if (bare.size() > 2 && bare.front() == '[' && bare.back() == ']') bare = bare.substr(1, bare.size() - 2);
  Address address;
  auto* v4 = reinterpret_cast<sockaddr_in*>(&address.storage);
  auto* v6 = reinterpret_cast<sockaddr_in6*>(&address.storage);
  if (inet_pton(AF_INET, bare.c_str(), &v4->sin_addr) == 1) {
    address.storage.ss_family = AF_INET;
    address.size = sizeof(sockaddr_in);
  } else if (inet_pton(AF_INET6, bare.c_str(), &v6->sin6_addr) == 1) {
    address.storage.ss_family = AF_INET6;
    address.size = sizeof(sockaddr_in6);
  } else {
    return std::nullopt;
  }
  set_port(address, port);
  return address;
}

std::optional<Address> Address::without_lookup(const config::BrokerUrl& url) {
  if (url.transport == config::Transport::unix_socket) return from_path(url.socket_path);
  return from_literal(url.host, url.port);
}

Result<std::vector<Address>> Address::resolve(const std::string& host, uint16_t port) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_ADDRCONFIG;
  addrinfo* list = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), nullptr, &hints, &list); error != 0)
    return Error{std::string("cannot resolve the name: ") + ::gai_strerror(error)};
  std::vector<Address> addresses;
  for (const addrinfo* each = list; each != nullptr; each = each->ai_next) {
    if (each->ai_family != AF_INET && each->ai_family != AF_INET6) continue;
    Address address;
    std::memcpy(&address.storage, each->ai_addr, each->ai_addrlen);
    address.size = each->ai_addrlen;
    set_port(address, port);
    addresses.push_back(address);
  }
  ::freeaddrinfo(list);
  if (addresses.empty()) return Error{"the name has no IP address"};
  return addresses;
}

void set_quick_acks(int fd, bool are_quick) {
  const int value = are_quick ? 1 : 0;
  ::setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &value, sizeof value);
}

FileDescriptor begin_connect(const Address& address, bool& connected, bool delays_acks) {
  connected = false;
  FileDescriptor fd(::socket(address.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!fd.is_open()) return fd;
  const int on = 1;
  if (address.family() != AF_UNIX) ::setsockopt(fd.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (delays_acks) set_quick_acks(fd.get(), false);
  if (::connect(fd.get(), address.get(), address.size) == 0 || errno == EINPROGRESS || errno == EINTR) {
    const ConnectedTo peer = peer_of(fd.get());  // a connect within this host is usually complete already
    connected = peer == ConnectedTo::other;
    if (peer != ConnectedTo::itself) return fd;
    errno = ECONNREFUSED;
  }
  fd.close();
  return fd;
}

int connect_outcome(int fd) {
  const auto error = socket_option_of(fd, SO_ERROR);
  if (!error) return errno;
  if (*error == 0 && peer_of(fd) == ConnectedTo::itself) return ECONNREFUSED;
  return *error;
}

}  // namespace bellhop
