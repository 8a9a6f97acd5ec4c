#include "daemon/spool/forward/forwarded_message.h"

#include <string>

#include "daemon/broker/remaining_expiration.h"
#include "proto/content_header.h"
#include "proto/frame.h"
#include "proto/itinerary.h"
#include "proto/method.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

// One that was consumed and published again still has its first mark.
bool keep(const void*, std::string_view name) {
  return name != spooled_header;
}

// By a pipeline's exchange, or straight to its queue `<pipeline>.<step>`.
bool is_for_step(const SpooledPublish& publish, std::string_view step) {
  return publish.routing_key == step ||
         (publish.exchange.empty() && publish.routing_key.ends_with("." + std::string(step)));
}

}  // namespace

bool needs_queue(const SpooledPublish& publish) {
  if (publish.mandatory) return true;
  const auto header = proto::decode_content_header(publish.header);
  if (!header) return false;
  const Bytes fields = header.value().header_fields();
  if (const auto json = proto::itinerary_text(fields)) {
    const auto itinerary = proto::Itinerary::parse(*json);
    const proto::Stop* const stop = itinerary ? itinerary.value().current() : nullptr;
    return stop != nullptr && stop->exchange == publish.exchange && stop->routing_key == publish.routing_key;
  }
  const auto slip = proto::RoutingSlip::from(fields, {});
  return slip && !slip->is_finished() && is_for_step(publish, *slip->current());
}

bool put_forwarded(Buffer& out, uint16_t channel, const WaitingPublish& waiting, size_t frame_bytes_max,
                   bool is_mandatory) {
  const SpooledPublish& publish = waiting.publish;
  auto header = proto::decode_content_header(publish.header);
  if (!header) return false;
  Buffer expiration, mark;
  if (const auto remaining = remaining_expiration(header.value(), waiting.age_ms)) {
    put_shortstr(expiration, *remaining);
    header.value().property[proto::expiration] = expiration;
  }
  proto::put_field(mark, spooled_header,
                   proto::utc_seconds(static_cast<int64_t>(waiting.accepted_ms / 1000)));
  proto::HeaderEdits edits;
  edits.keep = keep;
  edits.append = mark;
  const size_t begin = out.size();
  proto::put_publish(out, channel,
                     {publish.exchange, publish.routing_key, publish.mandatory || is_mandatory});
  bool fits = proto::put_content_header(out, channel, header.value(), edits, frame_bytes_max);
  if (!fits) {
    edits.append = {};  // its publisher has the confirm: better without the mark than not at all
    fits = proto::put_content_header(out, channel, header.value(), edits, frame_bytes_max);
  }
  if (!fits) {
    out.resize(begin);
    return false;
  }
  proto::put_body_frames(out, channel, publish.body, frame_bytes_max);
  return true;
}

}  // namespace bellhop
