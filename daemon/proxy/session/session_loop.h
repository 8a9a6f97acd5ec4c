// SessionLoop: all that one session needs from the world outside: a clock, a timer, a mailbox, sockets and a
// way to a broker. ThreadedLoop is the real one. The unit tests run the same sessions on a simulated one.
//
// No call comes back into the caller. One thread (the session's), except where noted.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "daemon/base/executor.h"
#include "daemon/broker/connector.h"
#include "daemon/proxy/context/snapshot.h"
#include "daemon/wire/link.h"

namespace bellhop {

class SessionLoop {
 public:
  // Where a Connector is to look. The references last as long as it says.
  struct Search {
    const Snapshot& snapshot;
    BrokerNodes& nodes;
    bool has_one_round = false;
    bool is_amqp10 = false;
    // Both or neither: one round at this URL alone, and only at the address of that link's peer.
    const config::BrokerUrl* only_url = nullptr;
    const Link* same_node_as = nullptr;
  };
  // A search under way. Its end cancels the search.
  using Connecting = std::shared_ptr<void>;

  virtual ~SessionLoop() = default;

  // Any frame may ask, so this is not virtual.
  uint64_t now_ms() const { return now_ms_; }
  // From now until the tick of a session that has asked for none.
  virtual uint64_t idle_tick_ms() const = 0;

  // Once, on any thread. Other threads' way in; `after` runs after each batch of tasks.
  virtual std::shared_ptr<Executor> open_mailbox(std::function<void()> after) = 0;
  // Once. The loop destroys `expired` after close(), when no part of the session is at work.
  virtual void open_timer(std::function<void()> expired) = 0;
  // Replaces an earlier start.
  virtual void start_timer(uint64_t after_ms) = 0;
  // Closes the mailbox and the timer.
  virtual void close() = 0;

  // For the client's descriptor, or for what a search has just found.
  virtual std::unique_ptr<Socket> make_socket(FileDescriptor fd, std::unique_ptr<TlsStream> tls) = 0;
  // As Link::start().
  virtual Result<void> start(Link& link, Poll watch) = 0;
  virtual Connecting connect(const Search& search, Connector::Done done) = 0;

 protected:
  // `now_ms` is the loop's clock, and outlives this object.
  explicit SessionLoop(const uint64_t& now_ms) : now_ms_(now_ms) {}

 private:
  const uint64_t& now_ms_;
};

}  // namespace bellhop
