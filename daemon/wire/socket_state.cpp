#include "daemon/wire/socket_state.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>

#include <cstring>

#include "daemon/os/file_descriptor.h"

namespace bellhop {

namespace {

// Returns the address family, or 0 if it is not IP. `get_name` is getsockname or getpeername.
uint8_t read_ip_endpoint(int fd, const auto& get_name, uint16_t& port, uint32_t (&address)[4]) {
  sockaddr_in6 name{};
  socklen_t size = sizeof name;
  if (get_name(fd, reinterpret_cast<sockaddr*>(&name), &size) != 0) return 0;
  port = name.sin6_port;
  if (name.sin6_family == AF_INET6) {
    std::memcpy(address, &name.sin6_addr, sizeof name.sin6_addr);
    return AF_INET6;
  }
  sockaddr_in short_name{};
  std::memcpy(&short_name, &name, sizeof short_name);
  address[0] = short_name.sin_addr.s_addr;
  return short_name.sin_family == AF_INET ? AF_INET : 0;
}

// Asks for the state of the peer's own socket, as sock_diag(7) describes.
bool is_peers_fin_pending(int fd) {
  struct {
    nlmsghdr head;
    inet_diag_req_v2 body;
  } request{};
  inet_diag_sockid& peer = request.body.id;
  request.body.sdiag_family = read_ip_endpoint(fd, ::getpeername, peer.idiag_sport, peer.idiag_src);
  if (request.body.sdiag_family == 0) return false;
  read_ip_endpoint(fd, ::getsockname, peer.idiag_dport, peer.idiag_dst);
  peer.idiag_cookie[0] = peer.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.head = {sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0};
  struct {
    nlmsghdr head;
    inet_diag_msg body;
  } reply{};
  const FileDescriptor kernel(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  return kernel.is_open() && ::send(kernel.get(), &request, sizeof request, MSG_DONTWAIT) > 0 &&
         ::recv(kernel.get(), &reply, sizeof reply, MSG_DONTWAIT) > 0 &&
         reply.head.nlmsg_type == SOCK_DIAG_BY_FAMILY && reply.body.idiag_state == TCP_FIN_WAIT1;
}

}  // namespace

bool has_bytes_to_read(int fd) {
  int bytes = 0;
  return ::ioctl(fd, FIONREAD, &bytes) == 0 && bytes > 0;
}

bool has_peer_ended(int fd) {
  pollfd watched{fd, POLLRDHUP, 0};
  return ::poll(&watched, 1, 0) > 0 || is_peers_fin_pending(fd);
}

}  // namespace bellhop
