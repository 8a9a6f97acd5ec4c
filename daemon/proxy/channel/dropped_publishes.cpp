#include "daemon/proxy/channel/dropped_publishes.h"

#include "daemon/proxy/channel/read_facts.h"

namespace bellhop {

namespace {

// Its header is not read, so its address alone selects the route.
void report_dropped_method(const SessionState& state, uint16_t channel, Bytes method) {
  const auto decoded = proto::decode_publish(method);
  if (!decoded) return;
  const proto::Publish& publish = decoded.value();
  const config::RoutingTable& routing = *state.snapshot->routing;
  const config::Plan* plan = nullptr;
  if (publish.exchange == route_exchange) plan = routing.by_name(publish.routing_key);
  if (!is_virtual_exchange(publish.exchange)) plan = &routing.find(publish.exchange, publish.routing_key, {});
  report_dropped(state, DropCause::closed, facts_of_address(channel, publish),
                 plan != nullptr ? state.meter.begin_publish(plan->counter) : PublishMark{});
}

}  // namespace

MessageFacts facts_of_address(uint16_t channel, const proto::Publish& publish) {
  MessageFacts facts{.channel = channel};
  facts.address = {std::string(publish.exchange), std::string(publish.routing_key)};
  return facts;
}

void report_dropped(const SessionState& state, DropCause cause, const MessageFacts& facts, PublishMark mark) {
  if (state.client.gets_every_outcome) return;
  const char* const reason = cause == DropCause::unsent ? "the broker connection ended before it was sent"
                             : state.ending             ? "its connection ended first"
                                                        : "its channel ended first";
  state.events.report(event::PublishDropped{reason, mark}, facts);
}

void report_dropped_refusal(const SessionState& state, std::string_view why, const MessageFacts& facts) {
  if (state.client.gets_every_outcome) return;
  const std::string reason = "it was refused: " + std::string(why);
  state.events.report(event::PublishDropped{reason}, facts);
}

void report_dropped_frame(const SessionState& state, const proto::Frame& frame) {
  if (frame.type == proto::frame_method &&
      proto::method_number(frame.payload) == proto::method::basic_publish)
    report_dropped_method(state, frame.channel, frame.payload);
}

void report_dropped_frames(const SessionState& state, Bytes bytes) {
  for (;;) {
    const proto::SplitResult split = proto::split_frame(bytes, state.frame_bytes_max);
    if (split.status == proto::Split::need_more || split.status == proto::Split::error) return;
    report_dropped_frame(state, split.frame);
    bytes = bytes.subspan(split.frame.raw.size());
  }
}

void report_abandoned_publishes(const SessionState& state, const Channel& channel) {
  for (const PublishQueue::Entry& entry : channel.publishes.entries()) {
    if (entry.job != nullptr) {
      report_dropped(state, DropCause::closed, facts_of(channel.id, *entry.job), entry.job->mark);
    } else if (Bytes frames = entry.frames; entry.kind == PublishQueue::Entry::Kind::publish) {
      const proto::Publish publish = proto::decode_publish(proto::take_frame(frames).payload).value();
      report_dropped(state, DropCause::closed, facts_of_address(channel.id, publish), entry.record.mark);
    }
  }
  if (channel.in.stage == PublishAssembly::Stage::header || channel.in.stage == PublishAssembly::Stage::start)
    report_dropped_method(state, channel.id, channel.in.method.payload());
}

}  // namespace bellhop
