#include "proto/amqp10/frame.h"

namespace bellhop::proto::amqp10 {

namespace {

bool is_sasl_performative(Descriptor descriptor) {
  return descriptor >= Descriptor::sasl_mechanisms && descriptor <= Descriptor::sasl_outcome;
}

}  // namespace

SplitResult split_frame(Bytes in, size_t frame_bytes_max) {
  if (in.size() < frame_head_bytes) return {Split::need_more, {}, frame_head_bytes};
  const size_t size = load_u32(in.data()), body_at = size_t{4} * in[4];
  if (size > frame_bytes_max) return {Split::error, {}, 0, "a frame is larger than max-frame-size"};
  if (size < frame_head_bytes) return {Split::error, {}, 0, "a frame's size is below 8 bytes"};
  if (body_at < frame_head_bytes || body_at > size)
    return {Split::error, {}, 0, "a frame's data offset is below 2, or lies beyond its end"};
  if (in[5] > 1) return {Split::error, {}, 0, "a frame's type is neither 0 (AMQP) nor 1 (SASL)"};
  if (in.size() < size) return {Split::need_more, {}, size};
  return {Split::frame,
          {in[5] == 1, load_u16(in.data() + 6), in.subspan(body_at, size - body_at), in.first(size)}};
}

Result<Bytes> decode_performative(const Frame& frame, Composite& performative) {
  Bytes payload = frame.body;
  if (auto taken = take_composite(payload, performative); !taken) return Error{taken.error()};
  const Descriptor descriptor = performative.descriptor;
  if (frame.is_sasl ? !is_sasl_performative(descriptor) : descriptor > Descriptor::close) {
    return Error{std::string(name_of(descriptor)) + ": it does not belong in " +
                 (frame.is_sasl ? "a SASL frame" : "an AMQP frame")};
  }
  if (!payload.empty() && descriptor != Descriptor::transfer)
    return Error{std::string(name_of(descriptor)) + ": bytes follow it, and only a transfer has a payload"};
  return payload;
}

void put_frame(Buffer& out, uint16_t channel, const Composite& performative) {
  const size_t begin = out.size();
  put(out, empty_frame);
  put_composite(out, performative);
  uint8_t* const head = out.data() + begin;
  store_u32(head, static_cast<uint32_t>(out.size() - begin));
  head[5] = is_sasl_performative(performative.descriptor) ? 1 : 0;
  store_u16(head + 6, channel);
}

[[gnu::flatten]] TransferHead::TransferHead(uint16_t channel, uint32_t handle,
                                            std::optional<uint32_t> delivery_id, bool is_settled) {
  // The descriptor, and a short list. Its size is filled in below.
  constexpr uint8_t list[] = {0x00, 0x53, static_cast<uint8_t>(Descriptor::transfer),
                              0xC0, 0,    Transfer::more + 1};
  uint8_t* const count_at = bytes_.data() + frame_head_bytes + sizeof list - 1;
  std::memcpy(bytes_.data(), empty_frame, frame_head_bytes);
  store_u16(bytes_.data() + 6, channel);
  std::memcpy(bytes_.data() + frame_head_bytes, list, sizeof list);
  uint8_t* at = store_value(count_at + 1, uint_value(handle));
  if (delivery_id) {
    uint8_t tag[4];
    store_u32(tag, *delivery_id);
    at = store_value(at, uint_value(*delivery_id));
    at = store_value(at, binary_value(tag));
    at = store_value(at, uint_value(0));  // message-format
  } else {
    for (size_t field = Transfer::delivery_id; field < Transfer::settled; ++field) at = store_value(at, {});
  }
  at = store_value(at, boolean_value(is_settled)) + 1;  // finish() writes `more`
  count_at[-1] = static_cast<uint8_t>(at - count_at);
  size_bytes_ = static_cast<size_t>(at - bytes_.data());
}

Bytes TransferHead::finish(size_t payload_bytes, bool has_more) {
  store_u32(bytes_.data(), static_cast<uint32_t>(size_bytes_ + payload_bytes));
  bytes_[size_bytes_ - 1] = boolean_value(has_more).code;
  return Bytes(bytes_).first(size_bytes_);
}

}  // namespace bellhop::proto::amqp10
