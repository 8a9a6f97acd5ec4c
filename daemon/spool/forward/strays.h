// Strays: spooled messages that came back unroutable, although their publishers did not ask for that. The
// broker would have discarded them. But after an outage their queue may only be late, because its consumer
// has yet to reconnect and declare it.
//
// 1. A stray waits only during the *grace*, the first 30 s of the forwarder's connection.
// 2. The first stray of each address (exchange and routing key) is its *scout*, and is tried up to three more
//    times. The attempts are few, because an exchange further on may keep each of them, and still return it.
// 3. The other strays of that address follow when the scout gets through, or leaves for another reason.
// 4. If the scout comes back after the grace, they are all discarded.
//
// Times are the LaneSender's, which count from the connection's start. Only the forwarder's thread uses it.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace bellhop {

// When each message is tried again: a time and an id.
using DueMessages = std::set<std::pair<uint64_t, uint64_t>>;

class Strays {
 public:
  // It enters the strays' attempts in `due`, which outlives it.
  explicit Strays(DueMessages& due) : due_(due) {}

  static bool is_in_grace(uint64_t now_ms);
  // Makes the message a stray, if it is none yet. Precondition: is_in_grace().
  void keep(uint64_t id, const std::string& address, uint64_t now_ms);
  // The message is no stray any more, if it was one.
  void remove(uint64_t id, uint64_t now_ms);
  // Before remove(), for rule 4. If the message is a scout, gives those that wait for it, and they no longer
  // do.
  std::vector<uint64_t> take_followers(uint64_t id);

  const std::set<uint64_t>& ids() const { return ids_; }
  bool has_scout(const std::string& address) const { return scouts_.contains(address); }
  // The scouts, and the strays that wait for them.
  uint64_t count_without_queue() const { return without_queue_; }
  // It should get no more for now. That ends with the grace at the latest.
  bool is_full() const { return ids_.size() >= strays_max || scouts_.size() >= scouts_max; }

 private:
  static constexpr size_t strays_max = 100'000, scouts_max = 10'000;
  struct Group {
    std::string address;
    std::vector<uint64_t> followers = {};
  };

  DueMessages& due_;
  std::set<uint64_t> ids_;
  std::map<std::string, uint64_t> scouts_;  // by address
  std::map<uint64_t, Group> groups_;        // by the scout's id
  uint64_t without_queue_ = 0;
};

}  // namespace bellhop
