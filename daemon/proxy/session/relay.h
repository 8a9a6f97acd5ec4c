// Relay: everything that works on the channels of one session, from the end of the handshake on. It makes the
// parts and joins them; what a part calls, it gets in its constructor. The members stand in the order of the
// layers: none knows one that stands below it, but for the two halves' interfaces (halves.h).
//
//            client frames                              broker frames
//  publish/  client_frames ─► publish_frames ─► jobs    broker_frames ─► contents ─► fetcher   deliver/
//            publish_pump ─► methods                    delivery_pump ─► body_stream, no_ack_ends
//            whole_publishes, publish_writer            delivery_pump, no_ack_ends ─► undeliverable
//   settle/  settler ─► replies, lost_workers; these and hung_workers ─► replacements ─► hops
//    beside  copies, closing, republisher, tracker, proxy_acks, private_channel, the two writers
//
// One thread (the session's).
#pragma once

#include <memory>

#include "daemon/broker/private_channel.h"
#include "daemon/proxy/channel/unsent_publishes.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/deliver/broker_frames.h"
#include "daemon/proxy/deliver/discarded_deliveries.h"
#include "daemon/proxy/publish/client_frames.h"
#include "daemon/proxy/publish/late_publishes.h"
#include "daemon/proxy/publish/whole_publishes.h"
#include "daemon/proxy/settle/hops.h"
#include "daemon/proxy/settle/hung_workers.h"
#include "daemon/proxy/settle/left_deliveries.h"
#include "daemon/proxy/waits/session_waits.h"

namespace bellhop {

class Link;

class Relay final : private UpperHalf, private LowerHalf {
 public:
  // The handshake is done: `state` has what it agreed on. All outlive the relay. `executor` runs tasks on the
  // session's thread, and pump() is called after them.
  Relay(SessionState& state, SessionHost& host, SessionMemory& memory, Outbox& client_outbox,
        Outbox& broker_outbox, const std::shared_ptr<Executor>& executor);
  ~Relay();

  // A frame of the client for a channel. Returns why it has to wait; it is then to be given again.
  WaitReason on_client_frame(const proto::Frame& frame) {
    const WaitReason wait = client_frames_.on_frame(frame);
    return wait == WaitReason::none ? wait : host_.wait_for(wait);
  }
  size_t on_whole_publishes(Bytes unread) { return whole_publishes_.take(unread); }
  // A frame of the broker for a channel of the client's, or for bellhop's own. False: the broker broke the
  // protocol.
  bool on_broker_frame(const proto::Frame& frame) {
    Channel* channel = channels_.find(frame.channel);
    return channel == nullptr || broker_frames_.on_frame(*channel, frame);
  }
  bool on_private_frame(const proto::Frame& frame) { return private_channel_->on_frame(frame); }
  // In place of on_broker_frame(), once the client has been told the connection's end; or before it, if the
  // client is gone. Returns what DiscardedDeliveries::on_frame() does.
  bool on_discarded_frame(const proto::Frame& frame) { return discarded_.on_frame(frame); }
  // What AMQP 1.0 says and no frame of 0-9-1 does. Precondition of requeue(): the tag is the client's.
  void requeue(Channel& channel, uint64_t tag) { settler_.requeue(channel, tag); }
  void on_broker_timeout(const Channel& channel) const { lost_workers_.on_broker_timeout(channel); }
  void close_after_flush(Channel& channel, const std::string& text) {
    closing_.close_after_flush(channel, text, {});
  }
  bool has_begun_flush() const { return closing_.has_begun_flush(); }
  ReturnedStarts& returned_starts() { return returned_starts_; }
  // Does what can be done now of what waited. Once a turn, after the frames and before the
  // flush.
  void pump();
  // Between two turns. What begins from here on follows this configuration.
  void use(std::shared_ptr<const Snapshot> snapshot);
  // Copies what is still borrowed from the links' buffers. At the end of a turn.
  void detach_client_frames() { publish_frames_.detach_borrowed(); }
  void detach_relayed_frames() { to_broker_.detach(); }
  void detach_broker_frames() { delivery_frames_.detach_borrowed(); }
  // At each tick: retries what has waited long enough.
  void tick();
  // At each tick: brings the WaitAccount up to date. `broker` may be null.
  void account_for_waits(const Link* broker, bool awaits_close_ok);
  // After each turn: notes what the session waits for, and which channels the next turn has to visit.
  void after_turn(const LegWaits& legs) {
    waits_.update(legs, half_out_wait());
    channels_.end_turn();
  }
  // For tests. The meter has only the reason's cause, which several reasons share.
  WaitReason wait_reason(WaitDirection direction) const { return waits_.reason(direction); }

  // Where bellhop writes whole frames of its own for the client, of channel 0.
  Buffer& own_frames() { return to_client_.own(); }
  // The client has the first frames of a content, and not the last.
  bool is_half_out() const { return to_client_.is_busy(); }
  // Nothing waits for the client: a heartbeat is needed, and possible.
  bool is_quiet() const { return to_client_.is_quiet(); }
  // A restored body, see BodyStream.
  bool may_read_last() const { return body_stream_.may_read_last(); }
  bool is_yielding() const { return body_stream_.is_yielding(); }
  void broker_had_its_turn() { body_stream_.broker_had_its_turn(); }
  void cancel_stream() { body_stream_.cancel(); }
  void on_unreadable_payload() { body_stream_.on_unreadable(); }
  // A publish that is to be stored can begin.
  bool has_place_for_upload() const { return jobs_.has_place(); }

  size_t unconfirmed() const { return channels_.unconfirmed(); }
  size_t unacknowledged() const { return channels_.unacknowledged(); }
  const Channels& channels() const { return channels_; }

  // Nothing that the client sent is on its way, nothing is being parked.
  bool is_settled() const;
  // Nor is anything unconfirmed, unacknowledged or held for the client.
  bool is_drained() const;
  // The client has a delivery or is about to get one, and may still publish a result on any connection.
  bool has_working_handler() const;
  // Whether the client has published without confirms, and whether it has or might.
  bool has_published_unconfirmed() const;
  bool may_publish_unconfirmed() const;
  // A park, or the copy of a failed delivery, waits for its confirm.
  bool is_parking() const { return parker_.is_parking() || replacements_.is_publishing(); }
  bool is_parking_no_ack() const { return parker_.is_parking_forgotten(); }
  // Something has to go to the client whole before its connection ends. (What is half out never will be whole
  // without the broker.)
  bool owes_content(bool has_broker) const;
  // Why the broker's frames may not be handled now.
  WaitReason broker_wait() const {
    if (body_stream_.is_streaming() && !state_.parks_no_ack) return body_stream_.wait();
    if (parker_.is_full()) return WaitReason::park;
    if (arrivals_.stops_reading()) return WaitReason::copy_room;
    const uint64_t held_bytes = memory_.held_for_client_bytes();
    if (held_bytes < backlog_bytes_high && !memory_.holds_too_much()) return WaitReason::none;
    // What a get's park holds up is freed only by what the broker says next, and that stands behind the
    // deliveries that it sent before.
    const bool needs_more = memory_.leases(MemoryUse::arriving_claim) != 0 ||
                            (parker_.is_parking_gets() && held_bytes < 4 * backlog_bytes_high);
    return needs_more ? WaitReason::none : WaitReason::delivery_room;
  }

  // Nothing more comes from the client: complete publishes stay, others are dropped; what no_ack consumers
  // were not handed is parked; its consumers have ended.
  void end_of_client_frames();
  // In each turn from then on, while the client's connection.close waits or it is gone.
  void end_no_ack_consumers() { no_ack_ends_.await_ends(copies_awaited_until_ms_); }
  const NoAckEnds& no_ack_ends() const { return no_ack_ends_; }
  // Rule 21 of end/end_rules.h: nothing else keeps the relay from being settled.
  bool awaits_only_blocked_parks();
  // The client has its close-ok, so what the broker has sent ahead of an unread cancel-ok is parked too.
  void park_unread_no_ack();
  // For a session that stays although its client takes no more deliveries (settle/left_deliveries.h).
  // Precondition: its end has begun.
  void stop_consumers(StoppedConsumers which);
  void requeue_unanswered(const LeftDeliveries::HasOutcome& has_outcome = {}) {
    left_deliveries_.requeue_unanswered(has_outcome);
  }
  // The connection is closed by bellhop: what no_ack consumers were not handed is parked.
  void park_all_unhanded() { no_ack_ends_.park_backlogs(); }
  // The same, and for all that the broker still sends them.
  void park_all_no_ack();
  // In place of those parks if the broker is gone, just before the close. Precondition: !is_half_out().
  void hand_over_last();
  // A no_ack delivery waits only for its turn, or for a store that works.
  bool has_no_ack_to_hand_over() const;
  // Drops all channels, and a content that is half out. Late publishes stay.
  void abandon();
  // From the broker's loss until the last late publish is sent or dropped; null before and after.
  LatePublishes* late() const { return late_.get(); }
  void begin_late(LateSenders::Target target);
  void end_late();
  // As UnsentPublishes::report(), for a relay that writes to the broker's link itself.
  void report_unsent(const std::vector<Buffer>& starts, bool has_input_ended);

 private:
  static constexpr uint64_t backlog_bytes_high = 16 << 20;  // more is held for the client: too much

  WaitReason half_out_wait() const {
    if (body_stream_.is_streaming()) return body_stream_.wait();
    return to_client_.is_busy() ? WaitReason::content : WaitReason::none;
  }
  bool may_await_copies() const {
    return host_.now_ms() < copies_awaited_until_ms_ || state_.is_copying_payload;
  }
  bool is_settled_but_for_parks() const;
  void end_stream_to_gone_client();
  void lose_all_unhanded();
  void note_incomplete_publishes();
  void abandon_publishes(Channel& channel) override { publish_frames_.abandon(channel); }
  void end_consumers(Channel& channel, bool is_clients_doing) override {
    settler_.on_channel_end(channel, is_clients_doing);
  }
  void park_unhanded(Channel& channel) override { no_ack_ends_.park_backlog(channel); }
  void on_cancel(Channel& channel, std::string_view consumer_tag) override {
    no_ack_ends_.on_cancel(channel, consumer_tag);
  }
  void abandon_deliveries(Channel& channel) override;
  void recover(Channel& channel) override {
    delivery_frames_.recover(channel);
    delivery_pump_.recover(channel);
  }
  void hand_back(Channel& channel, std::shared_ptr<Delivery> returned) override;

  SessionState& state_;
  SessionHost& host_;
  uint64_t copies_awaited_until_ms_ = UINT64_MAX;  // from the end of the client's frames on
  SessionMemory& memory_;
  TransferSlots slots_;
  WaitAccount long_waits_{state_};
  UnsentPublishes unsent_;
  Channels channels_;
  const SessionPart session_;
  ClientWriter to_client_;
  BrokerWriter to_broker_;
  const std::unique_ptr<PrivateChannel> private_channel_;  // null: the broker allows one channel only
  ProxyAcks proxy_acks_;
  PublishTracker tracker_;
  Closing closing_;
  PublishRefusals refusals_;
  BrokerExchanges exchanges_;
  Renewals renewals_;
  FailedPayloads failed_payloads_;
  Republisher republisher_;
  Copies copies_;
  ReturnedStarts returned_starts_;

  UnsentResults unsent_results_;
  Hops hops_;
  HopInputs hop_inputs_;
  RetryTopology topology_;
  ReplacementQueue replacements_;
  Resends resends_;
  Replies replies_;
  LostWorkers lost_workers_;
  HungWorkers hung_workers_;
  Settler settler_;
  Verdicts verdicts_;
  LeftDeliveries left_deliveries_;

  Handover handover_;
  Arrivals arrivals_;
  Fetcher fetcher_;
  Spill spill_;
  BodyStream body_stream_;
  Parker parker_;
  Undeliverable undeliverable_;
  NoAckEnds no_ack_ends_;
  DeliveryPump delivery_pump_;
  DeliveryFrames delivery_frames_;
  BrokerFrames broker_frames_;
  DiscardedDeliveries discarded_{session_};

  InlineFallbacks fallbacks_;
  UploadJobs jobs_;
  PublishWriter publish_writer_;
  WholePublishes whole_publishes_;
  PublishFrames publish_frames_;
  ClientMethods methods_;
  GetOrder get_order_;
  PublishPump publish_pump_;
  ClientFrames client_frames_;
  SessionWaits waits_;
  std::unique_ptr<LatePublishes> late_;
};

}  // namespace bellhop
