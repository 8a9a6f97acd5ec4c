#include "daemon/http_api/connections.h"

#include <sys/socket.h>

#include <iterator>
#include <utility>

namespace bellhop {

HttpConnections::Connection& HttpConnections::add(int fd, Peer peer) {
  Connection& added = idle_.emplace_back();
  added.fd = fd;
  added.peer = std::move(peer);
  added.list = &idle_;
  added.place = std::prev(idle_.end());
  expect_end(added);  // its first byte has come
  return added;
}

void HttpConnections::move(Connection& connection, List& to) {
  to.splice(to.end(), *connection.list, connection.place);
  connection.list = &to;
}

void HttpConnections::finish(Connection& connection) {
  connection.call = nullptr;
  connection.due_ms = 0;
  if (!is_leaving(connection)) move(connection, idle_);
}

bool HttpConnections::make_place(size_t most) {
  if (size() < most) return true;
  if (idle_.empty()) return false;
  give_way(idle_.front());
  return true;
}

void HttpConnections::drain() {
  while (!idle_.empty()) give_way(idle_.front());
}

// libmicrohttpd sees the end, and closes it.
void HttpConnections::give_way(Connection& connection) {
  ::shutdown(connection.fd, SHUT_RDWR);
  move(connection, leaving_);
}

void HttpConnections::expect_end(Connection& connection) {
  const uint64_t patience_ms = connection.peer.config->limits.handshake_timeout_ms;
  connection.due_ms = alarms_.now_ms() + patience_ms;
  if (!late_.is_set()) late_.set(patience_ms);
}

void HttpConnections::cut_late() {
  const uint64_t now_ms = alarms_.now_ms();
  uint64_t next_ms = 0;
  for (List* list : {&idle_, &busy_}) {
    for (Connection& each : *list) {
      if (each.due_ms == 0) continue;
      if (each.due_ms <= now_ms) {
        ::shutdown(each.fd, SHUT_RDWR);
        each.due_ms = 0;
      } else if (next_ms == 0 || each.due_ms < next_ms) {
        next_ms = each.due_ms;
      }
    }
  }
  if (next_ms != 0) late_.set(next_ms - now_ms);
}

}  // namespace bellhop
