// Window: one AMQP session's frame windows and delivery ids on one leg (specification section 2.5.6). Both
// end at bellhop, because it changes the number of frames and of messages. It counts its own from 0. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "daemon/amqp10/names.h"

namespace bellhop::amqp10 {

class Window {
 public:
  // As good as no limit, and small enough for serial arithmetic.
  static constexpr uint32_t wide_frames = uint32_t{1} << 30;

  // `keeps_room`: when the peer closes its window, what fitted the former one may still be sent.
  explicit Window(bool keeps_room) : keeps_room_(keeps_room) {}

  // --- what the peer says ---
  void on_begin(const Composite& begin) {
    next_incoming_id_ = begin.u32(Begin::next_outgoing_id);
    on_window(0, begin.u32(Begin::incoming_window));
  }
  void on_flow(const Composite& flow) {
    on_window(flow.u32(Flow::next_incoming_id), flow.u32(Flow::incoming_window));
  }
  void on_transfer() {
    next_incoming_id_ = next_incoming_id_.value_or(0) + 1;
    if (offered_ != 0) offered_--;
  }
  bool has_begun() const { return next_incoming_id_.has_value(); }
  bool is_closed_by_peer() const { return is_closed_by_peer_; }

  // --- sending ---
  // The frames that may be sent.
  uint32_t room() const { return room_; }
  // Precondition: room() != 0.
  void count_frame() {
    next_outgoing_id_++;
    room_--;
  }
  // Its lower 32 bits go on the wire.
  uint64_t take_delivery_id() { return next_delivery_id_++; }
  // The ids, as take_delivery_id() gave them, that a peer's disposition covers. Nothing: none was given.
  std::optional<std::pair<uint64_t, uint64_t>> ids_of(const Composite& disposition) const {
    const uint32_t first = disposition.u32(Disposition::first);
    const uint32_t span = disposition.u32(Disposition::last, first) - first;
    const auto behind = static_cast<int32_t>(static_cast<uint32_t>(next_delivery_id_) - first);
    const int64_t from = static_cast<int64_t>(next_delivery_id_) - behind;
    if (behind <= 0 || span > INT32_MAX || from + span < 0) return std::nullopt;
    return std::pair{static_cast<uint64_t>(std::max<int64_t>(from, 0)), static_cast<uint64_t>(from + span)};
  }

  // --- receiving ---
  // The peer is to be told if it may have `frames` from now on: 0 at once, more when it has only half as
  // many.
  bool is_due(uint32_t frames, bool closes) const {
    return closes ? offered_ != 0 : frames > offered_ && offered_ <= frames / 2;
  }
  // Counts from the next begin or flow on.
  void offer(uint32_t frames, bool closes) { offered_ = closes ? 0 : std::max(offered_, frames); }

  // Writes this leg's numbers into a begin or a flow for the peer.
  void stamp(Composite& performative) const {
    const bool is_begin = performative.descriptor == Descriptor::begin;
    performative[is_begin ? size_t{Begin::next_outgoing_id} : size_t{Flow::next_outgoing_id}] =
        uint_value(next_outgoing_id_);
    performative[is_begin ? size_t{Begin::incoming_window} : size_t{Flow::incoming_window}] =
        uint_value(offered_);
    performative[is_begin ? size_t{Begin::outgoing_window} : size_t{Flow::outgoing_window}] =
        uint_value(INT32_MAX);
    if (!is_begin)
      performative[Flow::next_incoming_id] = has_begun() ? uint_value(*next_incoming_id_) : Value{};
  }

 private:
  void on_window(uint32_t next_incoming_id, uint32_t frames) {
    is_closed_by_peer_ = frames == 0;
    if (is_closed_by_peer_ && keeps_room_) return;
    const auto in_flight =
        static_cast<uint32_t>(std::max(static_cast<int32_t>(next_outgoing_id_ - next_incoming_id), 0));
    room_ = frames - std::min(frames, in_flight);
  }

  const bool keeps_room_;
  bool is_closed_by_peer_ = false;
  std::optional<uint32_t> next_incoming_id_;
  uint32_t next_outgoing_id_ = 0, room_ = 0, offered_ = 0;
  uint64_t next_delivery_id_ = 0;
};

}  // namespace bellhop::amqp10
