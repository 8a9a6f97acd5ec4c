// DeliveryFrames: a content's frames as they come from the broker (basic.deliver, get-ok, return). Relays
// what needs nothing, strips inline frames, writes returns as the client sent them, collects claims for the
// fetcher. A delivery whose step the configuration lacks is collected like a claim.
//
//   idle ─deliver, get-ok, return─► header ─content header─► start ─3 bytes─► relaying ──┐
//                                                              │ a claim ───► collecting ─┤ last byte
//                                                              │ none ───► withholding ───┤
//                                                              └ stopped ───► dropping ───┴─► idle
//
// One thread (the session's). Hot path.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/deliver/arrivals.h"
#include "daemon/proxy/deliver/fetcher.h"
#include "daemon/proxy/deliver/handover.h"
#include "daemon/proxy/deliver/no_ack_ends.h"
#include "daemon/proxy/outcome/returned_starts.h"

namespace bellhop {

class DeliveryFrames : SessionPart {
 public:
  DeliveryFrames(const SessionPart& session, ClientWriter& to_client, ReturnedStarts& starts,
                 Arrivals& arrivals, Fetcher& fetcher, const NoAckEnds& no_ack_ends, Handover& handover)
      : SessionPart(session),
        to_client_(to_client),
        starts_(starts),
        arrivals_(arrivals),
        fetcher_(fetcher),
        no_ack_ends_(no_ack_ends),
        handover_(handover) {}

  // The frames of a content, in their order. False: the broker broke the protocol.
  bool begin(Channel& channel, DeliveryKind kind, const proto::Frame& frame);
  // In place of begin(), for a delivery that the broker has forgotten and whose tag is not this channel's.
  bool begin_unbooked(Channel& channel, DeliveryKind kind, const proto::Frame& frame);
  bool on_header(Channel& channel, const proto::Frame& frame);
  bool on_body(Channel& channel, const proto::Frame& frame);
  // After a reload: the held deliveries whose steps it has brought arrive once more, in their places. Between
  // two turns, or when a content has just ended.
  void release_known_steps(Channel& channel);
  // Copies what is still borrowed from the broker link's buffer. At the end of a turn.
  void detach_borrowed();

  // basic.recover takes back the delivery that is arriving. One that is half out is finished, but not booked.
  void recover(Channel& channel);
  // The channel ends: what is arriving is dropped, but for a content that is half out.
  void abandon(Channel& channel);

 private:
  void reset(Channel& channel, DeliveryKind kind, const proto::Frame& frame);
  void drop(Channel& channel);
  bool release_if_known(Channel& channel, const std::shared_ptr<Delivery>& held);
  void arrive_again(Channel& channel, const Delivery& held);
  config::PayloadMode payload_mode(const Channel& channel);
  bool must_queue(const Channel& channel) const;
  bool withhold(Channel& channel, size_t strip_bytes);
  void withhold_body(Channel& channel, const proto::Frame& frame, bool whole);
  void finish_withheld(Channel& channel);
  void start_body(Channel& channel, const proto::Frame& frame, bool whole);
  void begin_plain(Channel& channel, size_t strip_bytes);
  void relay_body(Channel& channel, const proto::Frame& frame, bool last);
  void reframe_body(DeliveryAssembly& out, uint16_t channel, Bytes payload, bool last);
  // Where the arriving content is written: to the client, or into its entry of the channel's queue.
  Buffer& frames_of(DeliveryAssembly& out) {
    return out.entry != nullptr ? out.entry->arriving_frames() : to_client_.content();
  }
  // One of its frames as it came.
  void pass(DeliveryAssembly& out, Bytes raw) {
    out.entry != nullptr ? put(out.entry->arriving_frames(), raw) : to_client_.relay(raw);
  }
  void pass(DeliveryAssembly& out, const BorrowedFrame& frame) {
    frame.is_owned() ? put(frames_of(out), frame.view()) : pass(out, frame.view());
  }
  void finish_plain(Channel& channel);
  void finish_claim(Channel& channel);
  std::shared_ptr<Delivery> new_delivery(Channel& channel, DeliveryContent content);

  ClientWriter& to_client_;
  ReturnedStarts& starts_;
  Arrivals& arrivals_;
  Fetcher& fetcher_;
  const NoAckEnds& no_ack_ends_;
  Handover& handover_;
  std::vector<uint16_t> borrowing_;  // channels whose method and header may still be borrowed
};

}  // namespace bellhop
