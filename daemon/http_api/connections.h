// HttpConnections: the HTTP clients' connections, each in the list of what it does.
//
//   add() ─► idle ◄─► busy, from a request's head to its answer's last byte
//              └► leaving: another takes its place, or bellhop ends; no request of it begins any more
//
// One thread: the door's.
#pragma once

#include <list>

#include "daemon/http_api/peer.h"
#include "daemon/local_client/alarms.h"
#include "daemon/os/uv_handle.h"

namespace bellhop {

class Call;

class HttpConnections {
 public:
  struct Connection;
  using List = std::list<Connection>;  // who came into it first stands in front
  struct Connection {
    int fd = -1;  // libmicrohttpd's
    Peer peer;
    // Sees the client go while libmicrohttpd does not look. It outlasts a call, because opening it is dear.
    Poll watch;
    Call* call = nullptr;  // whose head is read, or that is under way
    uint64_t due_ms = 0;   // see expect(); 0: nothing is late
    List* list = nullptr;
    List::iterator place{};
  };

  explicit HttpConnections(Alarms& alarms) : alarms_(alarms), late_(alarms, [this] { cut_late(); }) {}

  Connection& add(int fd, Peer peer);
  void remove(Connection& connection) { connection.list->erase(connection.place); }
  void begin(Connection& connection) { move(connection, busy_); }
  void finish(Connection& connection);
  bool is_leaving(const Connection& connection) const { return connection.list == &leaving_; }

  // The one that is idle longest gives way to a new one. False: `most` are busy.
  bool make_place(size_t most);
  // All that are idle end.
  void drain();
  // The client must end what it says within limits.handshake_timeout, unless this is taken back: it is cut
  // then.
  void expect_end(Connection& connection);
  void expect_nothing(Connection& connection) { connection.due_ms = 0; }

  size_t size() const { return idle_.size() + busy_.size(); }
  template <typename Do>
  void each_call(Do each) {
    for (List* list : {&idle_, &busy_, &leaving_}) {
      for (Connection& connection : *list) {
        if (connection.call != nullptr) each(*connection.call);
      }
    }
  }

 private:
  static void move(Connection& connection, List& to);
  void give_way(Connection& connection);
  void cut_late();

  Alarms& alarms_;
  List idle_, busy_, leaving_;
  Alarm late_;
};

}  // namespace bellhop
