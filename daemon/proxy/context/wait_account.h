// WaitAccount: a session's waits for the broker and for stores. At each tick the session's parts add what
// waits in them, so a message that does not wait costs nothing here. A wait of 10 s is *long*: it goes to the
// meter and the log.
//
//   begin ─► add, add_stuck ... ─► end
//
// One thread (the session's).
#pragma once

#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/session_state.h"

namespace bellhop {

// Null: it is not known which store.
inline Awaited awaited_store(const ClaimStore* store) {
  return {Awaited::Kind::store, store != nullptr ? store->name() : ""};
}

class WaitAccount {
 public:
  // Names a wait from tick to tick: a literal, and a channel's generation or 0.
  using Place = std::pair<std::string_view, uint64_t>;

  explicit WaitAccount(const SessionState& state) : state_(state) {}

  void begin(uint64_t now_ms);
  // `since_ms` is of the session's clock. Its low 32 bits are enough.
  // `behind` is the part of `count` that waits only for the rest.
  void add(const WaitSubject& subject, uint64_t since_ms, uint64_t count = 1, const std::string& reason = {},
           uint64_t behind = 0);
  // Only such a wait is shown, so only its messages are worth counting one by one.
  bool is_long(uint64_t since_ms) const;
  // For a wait that keeps no time of its own: it lasts for as long as `progress` stays the same. It began at
  // the tick that first saw it, or at `began_ms`, but not before the tick before that.
  void add_stuck(const WaitSubject& subject, Place place, uint64_t progress, uint64_t count = 1,
                 std::optional<uint32_t> began_ms = {});
  // After one of those two: that wait is this channel's. So a message that another channel gives up is not
  // taken for its end.
  void note_channel(const WaitSubject& subject, uint16_t channel) {
    if (waits_.contains(subject)) waiting_channels_[subject].insert(channel);
  }
  // Likewise: that wait is for this store, which its subject does not name.
  void note_store(const WaitSubject& subject, const std::string& store) {
    if (const auto found = waits_.find(subject); found != waits_.end()) found->second.store = store;
  }
  // Whether anything was added since begin().
  bool has_any() const { return next_ms_ != UINT64_MAX; }
  // If anything waits, this asks `host` for the tick at which the account is due again.
  void end(SessionHost& host);

 private:
  struct Stuck {
    uint64_t progress = 0, since_ms = 0;
  };

  struct Logged {
    uint64_t at_ms = 0;
    std::set<uint16_t> channels;  // at the latest tick that saw the wait
  };

  uint32_t age_ms(uint64_t since_ms) const { return static_cast<uint32_t>(now_ms_ - since_ms); }
  void log_changes();

  const SessionState& state_;
  uint64_t now_ms_ = 0, previous_ms_ = 0, next_ms_ = UINT64_MAX;
  LongWaits waits_;
  std::map<WaitSubject, std::set<uint16_t>> waiting_channels_;
  std::map<Place, Stuck> stuck_, stuck_before_;
  std::map<WaitSubject, Logged> logged_;
};

}  // namespace bellhop
