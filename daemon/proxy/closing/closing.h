// Closing: how a channel ends (docs/internals/decisions.md, "A channel that bellhop closes"). The one place
// that changes a ChannelClose.
//
//   the client closes ─► relayed ─► the broker's close-ok goes down, behind the returns ─► forgotten
//   the broker closes ─► relayed ─► the client's close-ok goes up ──────────────────────► forgotten
//   bellhop closes ────► the broker is told ─► its close-ok, and the returns before it ─► the client is told
//                                                              ─► its close-ok ─────────► forgotten
//
// Before a close goes up it waits for the confirms of the channel's hops and copies, so that their inputs are
// acknowledged and not requeued. After republish_wait_ms it goes up all the same, unless a payload is being
// copied.
//
// One thread (the session's).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "daemon/proxy/channel/broker_writer.h"
#include "daemon/proxy/channel/client_writer.h"
#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/closing/halves.h"

namespace bellhop {

class Closing : SessionPart {
 public:
  static constexpr uint64_t republish_wait_ms = 5000;

  Closing(const SessionPart& session, ClientWriter& to_client, BrokerWriter& to_broker, UpperHalf& upper,
          LowerHalf& lower)
      : SessionPart(session), to_client_(to_client), to_broker_(to_broker), upper_(upper), lower_(lower) {}

  // Closes a channel by bellhop's own decision, on both legs: the broker is told first, the client when the
  // broker's answers to what the channel said before have passed. `method`: the client's, 0 for none.
  void close(Channel& channel, uint16_t code, const std::string& text, uint32_t method = 0);
  // The same, also when the client's own close has gone up and is not answered: the two closes cross.
  void close_before_close_ok(Channel& channel, uint16_t code, const std::string& text, uint32_t method);
  // For a publish that is dropped through no fault of its client. Closes with 541 once the channel has
  // forwarded the publishes that the client has written by now. `failed_store` is the one that is down, if
  // any.
  void close_after_flush(Channel& channel, const std::string& text, const std::string& failed_store);
  // Whether any channel of the session has begun such a flush.
  bool has_begun_flush() const { return has_begun_flush_; }
  // The close that waited until the broker has the whole publish that was being relayed. Precondition:
  // channel.end.waits_for_whole().
  void close_when_whole(Channel& channel);

  // The client's channel.close is next in its channel's order. True: it has to wait.
  bool holds_client_close(Channel& channel);
  // A close would be too early for what the channel has settled (settled_burst.h). Asks for a turn after
  // that.
  bool is_settling(const Channel& channel) const;
  // Likewise for the publishes that it has just released (released_burst.h).
  bool is_releasing(const Channel& channel) const;
  // False once a wait for republishes has lasted too long. `until_ms` is 0 at its first call.
  bool may_wait_on(uint64_t& until_ms);
  // The client's channel.close is about to go up.
  void on_client_close(Channel& channel);
  // A frame of the client for a channel that is not open, but for one of a half-sent publish. True: the
  // channel is forgotten, and the frame opens it anew.
  bool on_client_frame(Channel& channel, const proto::Frame& frame);
  // The broker's channel.close, and its channel.close-ok.
  void on_broker_close(Channel& channel, const proto::Frame& frame);
  void on_broker_close_ok(Channel& channel, const proto::Frame& frame);

  // Tells the client of closes that it may know by now, and forgets channels whose last return is handed
  // over. Once a turn, before the flush. True: a channel gave back what it held.
  bool pump();
  // bellhop closes a channel, or will after its flush, and the client does not know yet.
  bool has_untold() const { return !untold_.empty() || !flushing_.empty(); }
  // Ends a channel at once, its returns included.
  void forget(uint16_t id);
  void forget_all();

 private:
  bool waits_for_republishes(Channel& channel);
  void close_at_broker(Channel& channel);
  void on_publish_after_close(Channel& channel);
  bool is_flushed(Channel& channel);
  bool close_flushed();
  bool tell_untold();
  bool end_relayed(Channel& channel);
  void abandon(Channel& channel);

  ClientWriter& to_client_;
  BrokerWriter& to_broker_;
  UpperHalf& upper_;
  LowerHalf& lower_;
  std::vector<uint16_t> untold_;   // channels that bellhop closes, and whose client does not know yet
  std::vector<uint16_t> unended_;  // channels whose close-ok stands behind their returns
  std::vector<uint16_t> flushing_;
  bool has_begun_flush_ = false;
};

}  // namespace bellhop
