#include "daemon/proxy/channel/named_input.h"

#include <algorithm>

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// Without bellhop-ack a hop works without its input too, so a long search does not pay.
constexpr size_t searched_inputs_max = 256;

// The oldest that `is_it` accepts, first on the publish's own channel.
FoundInput find_run(const Channels& channels, Channel& own, size_t count_max, const auto& is_it) {
  const auto find_on = [&](const Channel& channel) {
    return channel.tx || !channel.end.is_open()
               ? nullptr
               : channel.inputs.find_oldest(count_max, [&](const Input& each) {
                   return each.run != nullptr && each.takes_result() && is_it(*each.run);
                 });
  };
  if (const Input* const input = find_on(own)) return {&own, input};
  for (const auto& other : channels.all()) {
    if (other == nullptr || other.get() == &own) continue;
    if (const Input* const input = find_on(*other)) return {other.get(), input};
  }
  return {};
}

// For a slip that leads to no input here. False: it is of a delivery that is gone, and the tag is another's.
bool may_mean_tag(const proto::RoutingSlip& slip, const Channel& channel, const Input* tagged) {
  if (slip.is_finished()) return true;
  const auto is_its_step = [&slip](const auto& each) {
    return each.plan != nullptr && each.plan->step == *slip.current();
  };
  if (tagged != nullptr && is_its_step(*tagged)) return tagged->run == nullptr;
  // A slip at a step that the channel does not serve is no input's: the worker has written it.
  if (channel.consumers.find_if(is_its_step) == nullptr) return true;
  // With no other consumer, the delivery came before a reload made its queue a step.
  return tagged == nullptr &&
         channel.consumers.find_if([](const Consumer& each) { return each.plan == nullptr; }) == nullptr;
}

}  // namespace

NamedInput input_named_by(const SessionState& state, const Channels& channels, Channel& channel,
                          const proto::ContentHeader& header) {
  using How = NamedInput::How;
  const Bytes fields = header.header_fields();
  const std::optional<uint64_t> tag = input_tag_of(channel.tags, fields);
  const Input* const tagged = channel.inputs.find(tag.value_or(0));
  const NamedInput as_tagged{{&channel, tagged}, tag ? How::by_tag : How::wrongly, tag.value_or(0)};
  const std::string_view run = header_text(fields, proto::slip_id_header).substr(0, UINT8_MAX),
                         id = header.text(proto::message_id);
  const bool is_its_run = tagged != nullptr && tagged->run != nullptr && tagged->run->id == run;
  // The HTTP door writes the tag itself.
  if (tag != 0 && (run.empty() || state.local != nullptr ||
                   (is_its_run && (id.empty() || tagged->run->message_id == id))))
    return as_tagged;
  const auto slip = proto::RoutingSlip::from(fields, {});
  if (!slip) return tag == 0 ? NamedInput{} : as_tagged;
  const auto is_there = [&](const RunInput& each) {
    return each.position == slip->position() && each.id == run;
  };
  if (tag == 0) return {find_run(channels, channel, searched_inputs_max, is_there)};
  if (!tag && proto::field_integer(*proto::find_field(fields, ack_header)).value_or(0) <= 0) return as_tagged;

  // Several messages may have one run id.
  FoundInput found = find_run(channels, channel, SIZE_MAX,
                              [&](const RunInput& each) { return is_there(each) && each.message_id == id; });
  if (found.input == nullptr && is_its_run) return as_tagged;
  if (found.input == nullptr) found = find_run(channels, channel, SIZE_MAX, is_there);
  if (found.input != nullptr) return {found, How::by_slip, found.input->tag};
  if (tag && may_mean_tag(*slip, channel, tagged)) return as_tagged;
  // The tag cannot be meant for this channel, and no nack could tell the worker. Its ack will follow.
  if (!channel.confirm && channel.consumers.size() == 0 && channel.inputs.empty() &&
      channel.tags.client_unsettled() == 0)
    return {};
  return {{}, How::gone};
}

void take_from_worker(const NamedInput& named) {
  if (named.how != NamedInput::How::by_slip) return;
  if (named.input->state == InputState::with_worker) return named.channel->replied.add(named.tag);
  named.channel->move(*named.input, InputState::with_worker);
}

std::unique_ptr<HeldRuns::Hop> begin_running_hop(const SessionState& state, const Channels& channels,
                                                 Channel& channel, const proto::ContentHeader& header) {
  const Bytes fields = header.header_fields();
  if (proto::find_field(fields, ack_header) &&
      input_named_by(state, channels, channel, header).how == NamedInput::How::by_tag)
    return nullptr;
  const auto slip = proto::RoutingSlip::from(fields, {});
  if (!slip) return nullptr;
  if (!slip->is_finished() && channel.inputs.empty() &&
      std::ranges::all_of(channels.all(), [](const auto& each) {
        return each == nullptr || (each->consumers.size() == 0 && each->inputs.empty());
      }))
    state.shared.steps_hopping_apart.add(std::hash<std::string_view>{}(*slip->current()));
  return std::make_unique<HeldRuns::Hop>(state.shared.held_runs,
                                         HeldRuns::Place{slip->run_id(), slip->position()},
                                         header.text(proto::message_id));
}

void note_dropped_publish(const SessionState& state, Bytes header_payload) {
  const auto header = proto::decode_content_header(header_payload);
  const auto slip = header ? proto::RoutingSlip::from(header.value().header_fields(), {}) : std::nullopt;
  if (!slip) return;
  HeldRuns::Hop(state.shared.held_runs, {slip->run_id(), slip->position()},
                header.value().text(proto::message_id))
      .set(HeldRuns::HopState::refused_for_now);
}

}  // namespace bellhop
