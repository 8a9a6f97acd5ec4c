// NoAckEnds: the end of no_ack consumers, by a cancel, a close or a lost socket. The broker has forgotten
// their deliveries, so whatever bellhop still holds for them must reach the client or a parked queue.
// channel/no_ack_book.h draws the states of one consumer. A *lasting* consumer is one whose queue is neither
// temporary nor that of direct reply-to.
//
// 1. When a channel or the connection ends, the backlog of its no_ack consumers is parked. A delivery that is
//    still arriving is parked once it is whole. If the client closed a channel that had such a backlog, what
//    the broker sent behind it is parked too.
// 2. Nothing can be parked behind the connection's close. So a client's close waits up to 5 s until the
//    broker has ended the lasting consumers. Until then, a delivery that cannot be handed over at once is
//    parked. The close does not wait for a blocked broker, or with AMQP 1.0.
//    Declined: to park all deliveries from halfway. A slow kombu consumer, which handles its backlog while it
//    closes, then found 56 of 240 parked, and lost 51 if its user might only read.
// 3. If the client is lost, a sidecar with a store also cancels the lasting consumers, and reads on to the
//    answer. From a consumer's first claim on, it parks all its deliveries. The 5 s count from the latest
//    claim, and the session outlives its client for these parks. Reading cannot pause, since their confirms
//    come the same way. So a large body that arrives while the parks' memory is full is lost.
// 4. After a client's cancel of a lasting consumer, bellhop hands it up to 4 MiB of further payloads, which
//    is about what the sockets of a direct connection would hold. It gets no more, since pika discards what
//    precedes the cancel-ok. bellhop parks the first claim that does not fit, and all that follows. A claim
//    does not fit if it is held, or if its headers do not say its size.
//    Declined: to return the backlog to its own queue. That lost 487 of 600 messages under `drop-head`.
// 5. The cancel-ok waits for those parks, except in an alarm. What cannot be parked is put back into its
//    place, and is handed over first.
// 6. If the connection ends and no park can begin, each delivery of the backlog is reported as lost.
//
// One thread (the session's).
#pragma once

#include <memory>
#include <string_view>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/deliver/body_stream.h"
#include "daemon/proxy/deliver/parker.h"
#include "daemon/proxy/deliver/undeliverable.h"
#include "daemon/proxy/settle/left_deliveries.h"

namespace bellhop {

class NoAckEnds : SessionPart {
 public:
  NoAckEnds(const SessionPart& session, LeftDeliveries& left_deliveries, const BodyStream& body_stream,
            const Parker& parker, Undeliverable& undeliverable)
      : SessionPart(session),
        left_deliveries_(left_deliveries),
        body_stream_(body_stream),
        parker_(parker),
        undeliverable_(undeliverable) {}

  // --- what ends a consumer ---
  // Rule 1, for one channel or for all.
  void park_backlog(Channel& channel);
  void park_backlogs();
  // From now on, each no_ack delivery that arrives on this channel is parked.
  static void park_from_now_on(Channel& channel) { channel.no_ack_book.parks_all_ = true; }
  // Rules 2 and 3, in each turn from the end of the client's frames on. A new claim moves `until_ms`.
  void await_ends(uint64_t& until_ms);
  bool awaits_ends() const { return awaits_ends_; }
  // Rule 4.
  void on_cancel(Channel& channel, std::string_view consumer_tag);
  // The broker has ended one of the channel's consumers.
  static void forget_ended(Channel& channel);
  // Rule 6. A client that has left misses nothing of its temporary queues and direct replies.
  void lose_backlog(Channel& channel, bool has_client_left);

  // --- a delivery that arrives in `channel.out` ---
  // False spares the usual delivery all further questions.
  static bool may_park_arrivals(const Channel& channel) {
    return channel.no_ack_book.parks_all_ || channel.consumers.awaits_cancel();
  }
  // It is to be parked once it is whole.
  static bool is_late(const Channel& channel) { return may_park_arrivals(channel) && is_behind_end(channel); }
  // Rule 3. True: it is lost, which has been reported.
  bool loses_for_lack_of_room(const Channel& channel) const {
    return state_.client_gone && loses_large_body(channel);
  }
  // Rule 4, for a whole claim.
  void on_claim(Channel& channel) const;
  // Before it enters its queue.
  static void mark_if_late(const Channel& channel, Delivery& delivery);

  // --- a delivery in its queue, whose consumer will not get it ---
  void park(Channel& channel, const std::shared_ptr<Delivery>& delivery);
  // Rule 5: its park has failed. False: its consumer cannot get it any more.
  bool put_back(Channel& channel, const std::shared_ptr<Delivery>& delivery) const;

  // The consumer of a delivery that arrives now is in the state `parking`.
  static bool parks_rest_of(const Channel& channel, std::string_view consumer_tag);
  // The broker may still deliver to a lasting consumer of the channel.
  bool may_get_jobs(const Channel& channel) const;
  // Rule 5: a cancel-ok waits for these.
  bool may_get_parks_back() const {
    return parked_claims_ != 0 && parker_.is_parking() && !state_.client_gone && !state_.is_close_decided &&
           !state_.is_blocked && !state_.meter.second_blocked;
  }
  // Rule 3: a session stays for these.
  bool is_parking_claims() const { return parked_claims_ != 0 && parker_.is_parking_forgotten(); }

 private:
  static bool is_behind_end(const Channel& channel);
  bool loses_large_body(const Channel& channel) const;
  void park_when_whole(Channel& channel, const std::shared_ptr<Delivery>& delivery);
  DeliveryFailure failure_of_unhanded(const Channel& channel, const Delivery& delivery) const;

  LeftDeliveries& left_deliveries_;
  const BodyStream& body_stream_;
  const Parker& parker_;
  Undeliverable& undeliverable_;
  uint64_t parked_claims_ = 0;       // of lasting consumers, whose parks have begun
  uint64_t parked_claims_seen_ = 0;  // by await_ends()
  bool awaits_ends_ = false;
};

}  // namespace bellhop
