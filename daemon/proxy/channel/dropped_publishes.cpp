#include "daemon/proxy/channel/dropped_publishes.h"

#include "daemon/proxy/channel/read_facts.h"

namespace bellhop {

namespace {

// The payload of the channel's content header, if `frames` begin with a whole one.
Bytes header_at_start(const SessionState& state, uint16_t channel, Bytes frames) {
  const proto::SplitResult split = proto::split_frame(frames, state.broker_frame_bytes_max);
  if (split.status == proto::Split::need_more || split.status == proto::Split::error) return {};
  return split.frame.type == proto::frame_header && split.frame.channel == channel ? split.frame.payload
                                                                                   : Bytes{};
}

// Its header may be missing, so its address alone selects the route.
void report_dropped_method(const SessionState& state, uint16_t channel, Bytes method, Bytes header) {
  const auto decoded = proto::decode_publish(method);
  if (!decoded) return;
  const proto::Publish& publish = decoded.value();
  const config::RoutingTable& routing = *state.snapshot->routing;
  const config::Plan* plan = nullptr;
  if (publish.exchange == route_exchange) plan = routing.by_name(publish.routing_key);
  if (!is_virtual_exchange(publish.exchange)) plan = &routing.find(publish.exchange, publish.routing_key, {});
  report_dropped(state, DropCause::closed, facts_of_publish(channel, publish, header),
                 plan != nullptr ? state.meter.begin_publish(plan->counter) : PublishMark{});
}

}  // namespace

MessageFacts facts_of_publish(uint16_t channel, const proto::Publish& publish, Bytes header) {
  MessageFacts facts = read_facts(channel, header);
  facts.address = {std::string(publish.exchange), std::string(publish.routing_key)};
  return facts;
}

MessageFacts facts_of_publish(uint16_t channel, Bytes frames) {
  const auto publish = proto::decode_publish(proto::take_frame(frames).payload);
  const Bytes header = proto::take_frame(frames).payload;
  return publish ? facts_of_publish(channel, publish.value(), header) : read_facts(channel, header);
}

void report_dropped(const SessionState& state, DropCause cause, const MessageFacts& facts, PublishMark mark) {
  if (state.client.gets_every_outcome) return;
  const char* const reason = cause == DropCause::unsent ? "the broker connection ended before it was sent"
                             : state.ending             ? "its connection ended first"
                                                        : "its channel ended first";
  // In AMQP 1.0 each message says whether it wants an outcome, and that is not known here.
  const bool lacks_confirms =
      !state.client.has_message_views && !state.answered_channels.contains(facts.channel);
  state.events.report(event::PublishDropped{reason, mark, lacks_confirms}, facts);
}

void report_dropped_refusal(const SessionState& state, std::string_view why, const MessageFacts& facts) {
  if (state.client.gets_every_outcome) return;
  const std::string reason = "it was refused: " + std::string(why);
  // In AMQP 1.0 only a pre-settled message gets no outcome for its refusal.
  const bool lacks_confirms =
      state.client.has_message_views || !state.answered_channels.contains(facts.channel);
  state.events.report(event::PublishDropped{reason, {}, lacks_confirms}, facts);
}

void report_dropped_frame(const SessionState& state, const proto::Frame& frame, Bytes unread) {
  if (frame.type != proto::frame_method ||
      proto::method_number(frame.payload) != proto::method::basic_publish)
    return;
  const Bytes following = unread.data() == frame.raw.data() ? unread.subspan(frame.raw.size()) : Bytes{};
  report_dropped_method(state, frame.channel, frame.payload,
                        header_at_start(state, frame.channel, following));
}

void report_dropped_frames(const SessionState& state, Bytes bytes) {
  for (;;) {
    const proto::SplitResult split = proto::split_frame(bytes, state.frame_bytes_max);
    if (split.status == proto::Split::need_more || split.status == proto::Split::error) return;
    report_dropped_frame(state, split.frame, bytes);
    bytes = bytes.subspan(split.frame.raw.size());
  }
}

void report_abandoned_publishes(const SessionState& state, const Channel& channel) {
  for (const PublishQueue::Entry& entry : channel.publishes.entries()) {
    if (entry.job != nullptr) {
      report_dropped(state, DropCause::closed, facts_of(channel.id, *entry.job), entry.job->mark);
    } else if (Bytes frames = entry.frames; entry.kind == PublishQueue::Entry::Kind::publish) {
      const proto::Publish publish = proto::decode_publish(proto::take_frame(frames).payload).value();
      report_dropped(state, DropCause::closed,
                     facts_of_publish(channel.id, publish, header_at_start(state, channel.id, frames)),
                     entry.record.mark);
    }
  }
  if (channel.in.stage == PublishAssembly::Stage::header || channel.in.stage == PublishAssembly::Stage::start)
    report_dropped_method(
        state, channel.id, channel.in.method.payload(),
        channel.in.stage == PublishAssembly::Stage::start ? channel.in.header.payload() : Bytes{});
}

}  // namespace bellhop
