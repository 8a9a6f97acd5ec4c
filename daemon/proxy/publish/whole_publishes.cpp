#include "daemon/proxy/publish/whole_publishes.h"

#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/settle/replies.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

// Bounds what one batch adds to the outbox. A stamp may be much larger than its publish.
constexpr size_t stamped_bytes_max = size_t{256} * 1024;

[[gnu::flatten]] inline bool repeats_method(const proto::WholePublish& whole, const LastPublish& last) {
  return as_text(whole.method()) == as_text(last.method);
}

// For the shortcuts, which decode nothing. `sent` begins with the method and header frames for the broker.
[[gnu::cold, gnu::noinline]] void add_facts(PublishRecord& record, const Channel& channel, Bytes sent) {
  const proto::Publish publish = proto::decode_publish(proto::take_frame(sent).payload).value();
  const Bytes header = proto::take_frame(sent).payload;
  record.facts = facts_of_sent(channel.id, channel.last_publish.publish, *channel.last_publish.plan, publish,
                               header, load_u64(header.data() + 4));
}

}  // namespace

size_t WholePublishes::take(Bytes unread) {
  size_t taken = 0;
  while (const auto whole = proto::whole_publish(unread.subspan(taken), state_.frame_bytes_max)) {
    Channel* const channel = channels_.find(whole->channel);
    if (channel == nullptr || !channel->end.is_open() || !send(*channel, *whole)) break;
    taken += whole->raw().size();
    if (to_broker_.tail().size() >= stamped_bytes_max) break;
  }
  return taken;
}

bool WholePublishes::send(Channel& channel, const proto::WholePublish& whole) {
  if (channel.in.stage != PublishAssembly::Stage::idle || !channel.publishes.empty()) return false;
  LastPublish& last = channel.last_publish;
  const bool is_known = last.generation == state_.snapshot->generation && repeats_method(whole, last);
  if (!is_known && !look_up(last, whole.method())) return false;
  if (state_.shared.input_index.may_be_failure_copy(last.publish)) return false;
  const Bytes body = proto::whole_frame(whole.body()).payload;
  if (body.size() < proto::claim_prefix_bytes || body.size() >= last.shortcuts.body_bytes_end ||
      proto::framing_of(body.first(proto::claim_prefix_bytes)) != proto::Framing::raw ||
      (whole.has(proto::user_id) && state_.has_own_login))
    return false;
  PublishRecord record;
  if (last.shortcuts.passes_as_it_is(whole.flags)) {
    const Bytes properties = proto::whole_frame(whole.header()).payload.subspan(proto::header_fixed_bytes);
    if (!proto::are_whole_properties(whole.flags, properties)) return false;
    if (state_.events.is_watched()) add_facts(record, channel, whole.raw());
    to_broker_.relay(whole.raw());
  } else {
    if (whole.has(proto::headers) && state_.shared.input_index.may_be_resend(whole.header())) return false;
    if (!stamp(channel, whole, record)) return false;
    to_broker_.relay(whole.body());
  }
  record.mark = state_.meter.begin_publish(last.plan->counter, body.size());
  state_.meter.note_target(state_.vhost, last.publish, body.size());
  channel.publishes.ledger.add_read();
  writer_.book(channel, std::move(record));
  return true;
}

bool WholePublishes::look_up(LastPublish& last, Bytes method) const {
  const config::RoutingTable& routing = *state_.snapshot->routing;
  // The HTTP API answers with each publish's ids, which only the writer reports.
  if (routing.matches_on_headers() || state_.client.gets_reports) return false;
  last.generation = 0;
  last.method.assign(method.begin(), method.end());
  const auto decoded = proto::decode_publish(proto::whole_frame(last.method).payload);
  if (!decoded || decoded.value().exchange == next_exchange ||
      is_verdict_exchange(decoded.value().exchange) || decoded.value().mandatory ||
      ticket_of(decoded.value(), state_.config()))
    return false;
  last.publish = decoded.value();
  last.plan = plan_for(routing, last.publish, {});
  if (last.plan == nullptr) return false;
  last.shortcuts = last.plan->shortcuts;
  if (last.publish.exchange == route_exchange) last.shortcuts.passes_with.reset();
  last.generation = state_.snapshot->generation;
  return true;
}

bool WholePublishes::stamp(const Channel& channel, const proto::WholePublish& whole, PublishRecord& record) {
  const LastPublish& last = channel.last_publish;
  const config::Pipeline* const pipeline = last.plan->pipeline;
  // Where a slip leads also depends on what the broker has said of the pipeline's exchange.
  const bool may_repeat =
      last.shortcuts.stamp_repeats && !whole.has(proto::headers) &&
      (pipeline == nullptr ||
       (exchanges_.missing().empty() && (exchanges_.know_all() || exchanges_.know(pipeline->name))));
  if (may_repeat &&
      repeated_.write(to_broker_.tail(), whole, last.generation, state_.uuids, record.start_key)) {
    if (state_.events.is_watched())
      add_facts(record, channel, Bytes(to_broker_.tail()).last(repeated_.written_bytes()));
    return true;
  }
  const auto header = proto::decode_content_header(proto::whole_frame(whole.header()).payload);
  if (!header || !writer_.knows_destination(*last.plan, header.value())) return false;
  const size_t begin = to_broker_.tail().size();
  const Stamped stamped = writer_.write(
      channel, {*state_.snapshot, *last.plan, whole.method(), whole.header(), last.publish, header.value()},
      nullptr, record);
  if (stamped.refused_code != 0) return false;
  if (may_repeat && !stamped.as_it_is)
    repeated_.offer(whole, last.generation, *last.plan, Bytes(to_broker_.tail()).subspan(begin));
  return true;
}

}  // namespace bellhop
