#include "daemon/amqp10/leg.h"

#include <algorithm>

namespace bellhop::amqp10 {

namespace {

constexpr size_t held_bytes_min = 16 * 1024;      // less is cheaper to copy
constexpr size_t kept_sections_bytes_max = 4096;  // there may be thousands of links

}  // namespace

void Outgoing::set_raw(uint64_t message_bytes) {
  sections_.clear();
  if (message_bytes != 0) sections_.gaps.push_back({0, message_bytes});
  sections_.body_bytes = message_bytes;
}

void Outgoing::begin(uint32_t handle, bool is_settled) {
  joiner_.emplace(sections_);
  rest_ = {};
  left_bytes_ = sections_.message_bytes();
  id_.reset();
  handle_ = handle;
  is_settled_ = is_settled;
}

void Outgoing::end() {
  joiner_.reset();
  id_.reset();
  if (sections_.bytes.capacity() > kept_sections_bytes_max) sections_ = {};
}

LinkFlow link_flow_of(const Composite& flow) {
  return {optional_u32(flow, Flow::delivery_count), flow.u32(Flow::link_credit), flow.flag(Flow::drain)};
}

void set_link_flow(Composite& flow, uint32_t handle, const LinkFlow& fields) {
  flow.descriptor = Descriptor::flow;
  flow[Flow::handle] = uint_value(handle);
  flow[Flow::delivery_count] = fields.delivery_count ? uint_value(*fields.delivery_count) : Value{};
  flow[Flow::link_credit] = uint_value(fields.credit);
  if (fields.drain || flow.has(Flow::drain)) flow[Flow::drain] = boolean_value(fields.drain);
}

void Leg::put(uint16_t channel, const Composite& performative) {
  end_range();
  if (!is_muted_) v1::put_frame(outbox_.tail(), channel, performative);
}

void Leg::put_raw(Bytes frame) {
  end_range();
  if (!is_muted_) outbox_.append(frame);
}

void Leg::put_with(uint16_t channel, Composite performative, const Window& window) {
  window.stamp(performative);
  put(channel, performative);
}

void Leg::settle(uint16_t channel, bool role, uint32_t delivery_id, Bytes state) {
  if (range_ && range_->channel == channel && range_->role == role && delivery_id == range_->last + 1 &&
      delivery_id != 0 && std::ranges::equal(state, range_state_)) {
    range_->last = delivery_id;
    return;
  }
  end_range();
  range_ = {channel, role, delivery_id, delivery_id};
  range_state_.assign(state.begin(), state.end());
}

void Leg::end_range() {
  if (!range_) return;
  const Range range = *range_;
  range_.reset();
  put(range.channel, {Descriptor::disposition,
                      {boolean_value(range.role), uint_value(range.first),
                       range.last == range.first ? Value{} : uint_value(range.last), boolean_value(true),
                       v1::encoded_value(range_state_)}});
}

void Leg::mute() {
  end_range();
  is_muted_ = true;
}

// Fills parts_, and returns their size.
[[gnu::flatten]] size_t Leg::gather(Outgoing& message, Bytes& body, size_t room_bytes) {
  parts_.clear();
  size_t size_bytes = 0;
  while (size_bytes < room_bytes) {
    bool is_body = false;
    if (message.rest_.empty()) {
      Bytes fitting = body.first(std::min(body.size(), room_bytes - size_bytes));
      const size_t offered_bytes = fitting.size();
      message.rest_ = message.joiner_->next(fitting);
      body = body.subspan(offered_bytes - fitting.size());
      is_body = fitting.size() != offered_bytes;
      if (message.rest_.empty()) break;
    }
    const Bytes part = message.rest_.first(std::min(message.rest_.size(), room_bytes - size_bytes));
    message.rest_ = message.rest_.subspan(part.size());
    parts_.push_back({part, is_body});
    size_bytes += part.size();
  }
  return size_bytes;
}

bool Leg::transfer(uint16_t channel, Window& window, Outgoing& message, Bytes& body,
                   const std::shared_ptr<const void>& owner) {
  end_range();
  while (!message.is_written()) {
    if (window.room() == 0) return false;
    const bool is_first = !message.id_;
    if (is_first) message.id_ = window.take_delivery_id();
    v1::TransferHead head(channel, message.handle_,
                          is_first ? std::optional(static_cast<uint32_t>(*message.id_)) : std::nullopt,
                          message.is_settled_);
    const size_t room_bytes = frame_bytes_max_ - head.size_bytes();
    const size_t size_bytes = gather(message, body, room_bytes);
    if (size_bytes == 0 && !is_first) break;
    message.left_bytes_ -= size_bytes;
    window.count_frame();
    if (!is_muted_) {
      outbox_.append(head.finish(size_bytes, message.left_bytes_ != 0));
      for (const Part& part : parts_) {
        if (part.is_body && owner != nullptr && part.bytes.size() >= held_bytes_min) {
          outbox_.hold({part.bytes, owner});
        } else {
          outbox_.append(part.bytes);
        }
      }
    }
    if (size_bytes < room_bytes) break;
  }
  return true;
}

}  // namespace bellhop::amqp10
