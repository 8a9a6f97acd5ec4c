// StandbyChannels: opens and closes the standby's channels, and the side channels of split transactions. The
// relay, the broker or the standby may begin a close, and two closes may cross.
//
//   open ─ renew() ─► renewing ─ the broker's close-ok ─► open
//    │                   │ the broker's close
//    ├─ close() ─────► closing ─ the broker's close-ok ─┐
//    ├─ the broker's close, or close() without one ────► told ─ the relay's close-ok ─► gone
//    │                                the relay's close │ ▲ the broker's close-ok
//    │                                                  ▼ │
//    └─ the relay's close ─► relay_closing ─ the broker's close ─► crossed ─ the relay's close-ok ─┐
//                                 └─ the broker's close-ok ─► gone ◄─ the same ─ crossed_answered ◄┘
//
// If the broker is lost in relay_closing, the channel is open again until the standby has run that close
// itself.
//
// One thread (the session's).
#pragma once

#include <functional>
#include <set>

#include "daemon/proxy/offline/standby_state.h"

namespace bellhop {

class StandbyChannels {
 public:
  explicit StandbyChannels(StandbyState& state) : state_(state) {}

  std::map<uint16_t, StandbyChannel>& all() { return channels_; }
  const std::map<uint16_t, StandbyChannel>& all() const { return channels_; }
  StandbyChannel* find(uint16_t id);

  StandbyChannel& add(uint16_t id);
  // At a new broker, with its confirm mode, promised consumers and prefetch.
  void reopen(StandbyChannel& channel);
  // For the standby's own sake: the relay hears nothing of it.
  void select_confirms(StandbyChannel& channel);
  // Closes and reopens it unnoticed, the only way out of confirm mode. Precondition: the broker has answered
  // and confirmed all of it.
  void renew(StandbyChannel& channel);
  // By the standby's own decision. Does nothing if it is closing already.
  void close(StandbyChannel& channel, uint16_t code, const std::string& text, uint32_t method);

  // The broker is lost before it has answered the relay's close. Returns a close to be run again.
  Buffer take_back_close(StandbyChannel& channel);

  // These may destroy the channel. True: the broker's frame goes on to the relay.
  void on_relay_close(StandbyChannel& channel, Bytes frame);
  void on_relay_close_ok(StandbyChannel& channel, Bytes frame);
  bool on_broker_close(StandbyChannel& channel, Bytes frame);
  bool on_broker_close_ok(StandbyChannel& channel);

  // Gives the channel a side channel in a transaction. False: every number is in use, or wanted by the relay.
  bool open_side(StandbyChannel& channel, const std::function<bool(uint16_t)>& is_wanted);
  // The broker rolls back what is not committed.
  void close_side(StandbyChannel& channel);
  bool is_side(uint16_t id) const { return sides_.contains(id); }
  // A method of the broker on a side channel (0: another frame). Returns its owner; null: it has none now.
  StandbyChannel* on_side_frame(uint16_t id, uint32_t number);
  // Answers the broker's close of it.
  void end_side(StandbyChannel& channel);
  // The broker is lost.
  void forget_sides();

 private:
  void tell_relay(StandbyChannel& channel, Bytes close);
  void close_at_broker(uint16_t id);
  void answer_crossed(uint16_t id);
  void forget_unconfirmed(StandbyChannel& channel);
  void remove(uint16_t id) { channels_.erase(id); }

  StandbyState& state_;
  std::map<uint16_t, StandbyChannel> channels_;
  std::map<uint16_t, uint16_t> sides_;  // side channels, and whose they are; 0: it is closing
  std::set<uint16_t> crossed_;          // the broker's close crossed the standby's own, and has no answer yet
  uint64_t generations_ = 0;
};

}  // namespace bellhop
