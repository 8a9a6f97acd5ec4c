#include "daemon/proxy/channel/delivery_content.h"

#include <utility>

#include "proto/claim_frame.h"
#include "proto/frame.h"

namespace bellhop {

namespace {

void for_each_frame(Bytes frames, const auto& visit) {
  while (!frames.empty()) visit(proto::take_frame(frames));
}

}  // namespace

void WholeMessage::put_frames(Buffer& out, uint16_t channel, uint32_t frame_bytes_max) const {
  proto::put_frame(out, proto::frame_method, channel, method);
  proto::put_frame(out, proto::frame_header, channel, header);
  proto::put_body_frames(out, channel, body, frame_bytes_max);
}

MessageHead RelayedContent::head() const {
  MessageHead head{{}, withheld_header, is_unframed ? proto::claim_prefix_bytes : withheld_body.size()};
  for_each_frame(frames, [&head](const proto::Frame& frame) {
    if (frame.type == proto::frame_method) head.method = frame.payload;
    if (frame.type == proto::frame_header && head.header.empty()) head.header = frame.payload;
    if (frame.type == proto::frame_body) head.body_bytes += frame.payload.size();
  });
  return head;
}

WholeMessage RelayedContent::take_apart() const {
  const MessageHead parts = head();
  WholeMessage message;
  put(message.method, parts.method);
  put(message.header, parts.header);
  message.body.reserve(parts.body_bytes);
  if (is_unframed) put(message.body, proto::claim_inline_prefix);
  put(message.body, withheld_body);
  for_each_frame(frames, [&message](const proto::Frame& frame) {
    if (frame.type == proto::frame_body) put(message.body, frame.payload);
  });
  return message;
}

void ClaimContent::take_returned(StoredClaim claim, bool no_queue_has_it) {
  named_store = claim.claim()->store;
  expected = {claim.claim()->size_bytes, claim.claim()->xxh128};
  returned = std::move(claim);
  returned.returned(no_queue_has_it);
}

}  // namespace bellhop
