#include "daemon/listen/listener.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <utility>

#include "config/host_port.h"
#include "daemon/listen/socket_file.h"
#include "daemon/log/log_line.h"
#include "daemon/log/trouble.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/socket_address.h"
#include "daemon/os/uv_handle.h"
#include "proto/text.h"

namespace bellhop {
namespace {

constexpr int backlog = 511;
// Without a descriptor left. No backoff: the next accept shows whether it is over.
constexpr uint64_t pause_ms = 100;

FileDescriptor open_spare() {
  return FileDescriptor(::open("/dev/null", O_RDONLY | O_CLOEXEC));
}

bool admits(const config::UnixListen& listen, const ucred& peer) {
  if (listen.allow_uids.empty() && listen.allow_gids.empty()) return true;
  // SO_PEERCRED tells the primary group alone: a peer that has an allowed group only as a supplementary one
  // is not recognised.
  return is_among(peer.uid, listen.allow_uids) || is_among(peer.gid, listen.allow_gids);
}

// What to do when an address cannot be had.
std::string advice_for(int bind_error) {
  if (bind_error == EADDRINUSE) return "; end the process that listens there, or choose another port";
  if (bind_error == EADDRNOTAVAIL) return "; this host has no such address: choose one that it has";
  if (bind_error == EACCES) return "; choose a port from 1024 on: lower ones are root's";
  return "";
}

}  // namespace

struct Listener::Socket {
  FileDescriptor fd;
  Poll poll;
  Timer resume;  // ends a pause for want of descriptors
  const config::UnixListen* unix_listen = nullptr;
  const config::TcpListen* tcp_listen = nullptr;
  std::string address;
  std::optional<SocketFile> file;  // of a Unix socket that was made here

  Result<void> open();  // `fd` may be an inherited one
  Result<void> bind_unix();
  Result<void> bind_tcp();
};

Result<void> Listener::Socket::open() {
  if (!fd.is_open()) return unix_listen != nullptr ? bind_unix() : bind_tcp();
  address = unix_listen != nullptr ? "unix:" + unix_listen->path : bound_address(fd.get()).shown();
  return {};
}

Result<void> Listener::Socket::bind_unix() {
  auto made = SocketFile::make(*unix_listen, backlog);
  if (!made) return Error{made.error()};
  fd = std::move(made.value().socket);
  file = std::move(made.value().file);
  address = "unix:" + unix_listen->path;
  return {};
}

Result<void> Listener::Socket::bind_tcp() {
  const std::string shown = config::show_host_port(tcp_listen->host, tcp_listen->port);
  const auto resolved = resolve(tcp_listen->host, tcp_listen->port);
  if (!resolved) return Error{"listen: tcp: " + shown + ": " + resolved.error()};
  const addrinfo* const list = resolved.value().get();
  FileDescriptor socket(::socket(list->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket.is_open()) return Error{"listen: tcp: cannot open a socket: " + errno_text(errno)};
  const int on = 1;
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (::bind(socket.get(), list->ai_addr, list->ai_addrlen) != 0) {
    const int error = errno;
    return Error{"listen: tcp: " + shown + ": cannot bind: " + errno_text(error) + advice_for(error)};
  }
  if (::listen(socket.get(), backlog) != 0) return Error{"listen: tcp: " + shown + ": " + errno_text(errno)};
  address = bound_address(socket.get()).shown();
  fd = std::move(socket);
  return {};
}

Listener::Listener(OnAccept on_accept) : on_accept_(std::move(on_accept)), spare_(open_spare()) {}

Result<std::unique_ptr<Listener>> Listener::open(uv_loop_t* loop, const std::vector<config::Listen>& listens,
                                                 InheritedSockets& inherited, OnAccept on_accept) {
  std::unique_ptr<Listener> listener(new Listener(std::move(on_accept)));
  for (const config::Listen& listen : listens) {
    auto socket = std::make_unique<Socket>();
    socket->unix_listen = std::get_if<config::UnixListen>(&listen);
    socket->tcp_listen = std::get_if<config::TcpListen>(&listen);
    socket->fd = inherited.take(listen);
    if (Result<void> bound = socket->open(); !bound)
      return Error{bound.error()};  // the sockets before it are closed with the listener
    const auto readable = [self = listener.get(), raw = socket.get()](int) { self->accept_one(*raw); };
    if (const int error = socket->poll.open(loop, socket->fd.get(), readable); error != 0) {
      if (socket->file) socket->file->remove();
      return Error{"listen: cannot watch a socket: " + std::string(uv_strerror(error))};
    }
    socket->poll.want(UV_READABLE);
    socket->resume = Timer(loop, [raw = socket.get()] { raw->poll.want(UV_READABLE); });
    listener->sockets_.push_back(std::move(socket));
  }
  return listener;
}

void Listener::use(const std::vector<config::Listen>& listens) {
  for (size_t i = 0; i < sockets_.size(); ++i) {
    sockets_[i]->unix_listen = std::get_if<config::UnixListen>(&listens[i]);
    sockets_[i]->tcp_listen = std::get_if<config::TcpListen>(&listens[i]);
  }
}

Listener::~Listener() {
  close();
}

void Listener::close() {
  for (const auto& socket : sockets_) {
    // Looked at while it still listens: no newer process can have replaced it without our noticing.
    if (socket->file) socket->file->remove();
  }
  sockets_.clear();
  spare_.close();
}

std::vector<std::string> Listener::addresses() const {
  std::vector<std::string> all;
  for (const auto& socket : sockets_) all.push_back(socket->address);
  return all;
}

// The loop calls again if more wait. That is cheaper than an accept that finds none: the kernel makes a
// socket before it looks.
void Listener::accept_one(Socket& socket) {
  sockaddr_storage from{};
  socklen_t size = sizeof from;
  FileDescriptor accepted(
      ::accept4(socket.fd.get(), reinterpret_cast<sockaddr*>(&from), &size, SOCK_NONBLOCK | SOCK_CLOEXEC));
  if (!accepted.is_open()) {
    if (errno == EINTR || errno == ECONNABORTED || errno == EAGAIN || errno == EWOULDBLOCK) return;
    return refuse_one_or_pause(socket);
  }
  Accepted one;
  one.tcp = socket.tcp_listen;
  if (socket.unix_listen != nullptr) {
    ucred peer{};
    socklen_t peer_size = sizeof peer;
    if (::getsockopt(accepted.get(), SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) != 0) {
      tell_trouble("peer refused", socket.address + errno_text(errno),
                   "peer refused, its credentials cannot be read",
                   {{"socket", socket.address}, {"reason", errno_text(errno)}}, spdlog::level::err);
      return;
    }
    if (!admits(*socket.unix_listen, peer)) {
      tell_trouble("peer refused", socket.address, "peer refused by allow_uids and allow_gids",
                   {{"socket", socket.address}, {"uid", peer.uid}, {"gid", peer.gid}, {"pid", peer.pid}});
      return;
    }
    one.peer = "unix uid=" + std::to_string(peer.uid) + " gid=" + std::to_string(peer.gid) +
               " pid=" + std::to_string(peer.pid);
  } else {
    const int on = 1;
    ::setsockopt(accepted.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    one.peer = "tcp " + address_text(from);
  }
  one.fd = std::move(accepted);
  const OnAccept keep = on_accept_;  // the receiver may destroy the listener, and with it the function
  keep(std::move(one));
}

// Out of descriptors (EMFILE, ENFILE) or memory, the connection stays in the backlog and the socket stays
// readable: polling on would spin. The spare descriptor takes the connection and closes it, so that the peer
// learns at once; then comes a pause.
void Listener::refuse_one_or_pause(Socket& socket) {
  const int reason = errno;
  bool refused = false;
  if ((reason == EMFILE || reason == ENFILE) && spare_.is_open()) {
    spare_.close();
    refused = FileDescriptor(::accept4(socket.fd.get(), nullptr, nullptr, SOCK_CLOEXEC)).is_open();
  }
  if (!spare_.is_open()) spare_ = open_spare();
  tell_trouble("accepting failed", socket.address + errno_text(reason), "accepting failed",
               {{"socket", socket.address},
                {"reason", errno_text(reason)},
                {"refused", refused ? 1 : 0},
                {"pause_ms", uint64_t{pause_ms}}},
               spdlog::level::err);
  socket.poll.want(0);
  socket.resume.start(pause_ms);
}

}  // namespace bellhop
