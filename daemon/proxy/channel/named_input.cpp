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
                   return each.run != nullptr && each.takes_result() &&
                          (&channel != &own || each.state != InputState::awaits_late_hop) && is_it(each);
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

// The worker has given its hop a new run id, but the message id is that of the tagged input and of no other.
bool is_new_run_of(const Input& tagged, std::string_view message_id, const Channel& channel) {
  const auto has_id = [&](const Input& each) {
    return each.run != nullptr && each.run->message_id == message_id;
  };
  return !message_id.empty() && has_id(tagged) &&
         channel.inputs.find_oldest(searched_inputs_max, [&](const Input& each) {
           return has_id(each) && each.run->id != tagged.run->id;
         }) == nullptr;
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
  if (!tag && proto::field_integer(*proto::find_field(fields, ack_header)).value_or(0) <= 0) return as_tagged;
  const auto find_there = [&](const auto& is_it) {
    return find_run(channels, channel, tag == 0 ? searched_inputs_max : SIZE_MAX, [&](const Input& each) {
      return each.run->position == slip->position() && each.run->id == run && is_it(each);
    });
  };
  const auto has_id = [&](const Input& each) { return each.run->message_id == id; };
  const auto any = [](const Input&) { return true; };
  FoundInput found = find_there(has_id);
  if (tag == 0) return {found.input != nullptr ? found : find_there(any)};
  if (found.input == nullptr && is_its_run) return as_tagged;
  const bool is_ambiguous = state.shared.ambiguous_places.has(RunPosition{run, slip->position()}.key());
  if (!is_ambiguous) {
    if (found.input == nullptr) found = find_there(any);
  } else if (found.input == nullptr || id.empty() || find_there([&](const Input& each) {
                                                       return has_id(each) && &each != found.input;
                                                     }).input != nullptr) {
    // No message id breaks the tie. A tag with an offset must take some sibling, or that would never be
    // settled.
    const auto number = static_cast<uint64_t>(*proto::field_integer(*proto::find_field(fields, ack_header)));
    const bool is_stale =
        (!tag && number <= channel.out.tag) || (found.input == nullptr && channel.hops.keep_message_ids);
    const FoundInput with_tag = find_there([number](const Input& each) { return each.tag == number; });
    found = with_tag.input != nullptr || is_stale ? with_tag
            : found.input != nullptr              ? found
                                                  : find_there(any);
  }
  if (found.input != nullptr) return {found, How::by_slip, found.input->tag};
  if (tag && (may_mean_tag(*slip, channel, tagged) ||
              (tagged != nullptr && is_new_run_of(*tagged, id, channel) &&
               !state.shared.input_index.has_delivered({run, slip->position()}))))
    return as_tagged;
  // The tag cannot be meant for this channel, and no nack could tell the worker. Its ack will follow.
  if (!channel.confirm && channel.consumers.size() == 0 && channel.inputs.empty() &&
      channel.tags.client_unsettled() == 0)
    return {};
  return {{}, How::gone, 0, is_ambiguous && channel.out.tag != 0};
}

void note_match(const SessionState& state, const NamedInput& named, const proto::ContentHeader& header) {
  const RunInput* const run = named.input->run.get();
  const std::string_view id = header.text(proto::message_id);
  if (run == nullptr || id.empty()) return;
  named.channel->hops.keep_message_ids = id == run->message_id;
  if ((named.how == NamedInput::How::by_slip && id != run->message_id) ||
      header_text(header.header_fields(), proto::slip_id_header) != run->id)
    state.shared.ambiguous_places.add(RunPosition{run->id, run->position}.key());
}

void take_from_worker(const NamedInput& named) {
  if (named.how != NamedInput::How::by_slip) return;
  if (named.input->state == InputState::with_worker) return named.channel->replied.add(named.tag);
  named.channel->move(*named.input, InputState::with_worker);
}

std::unique_ptr<InputIndex::Hop> begin_running_hop(const SessionState& state, const Channels& channels,
                                                   Channel& channel, const proto::ContentHeader& header) {
  const Bytes fields = header.header_fields();
  channel.hops.come_here = true;
  const NamedInput named =
      proto::find_field(fields, ack_header) ? input_named_by(state, channels, channel, header) : NamedInput{};
  if (named.how == NamedInput::How::by_tag || named.is_forwarded) return nullptr;
  const auto slip = proto::RoutingSlip::from(fields, {});
  if (!slip) return nullptr;
  if (!slip->is_finished() && channel.out.tag == 0) {
    const uint64_t step_hash = std::hash<std::string_view>{}(*slip->current());
    state.shared.steps_hopping_apart.add(step_hash);
    if (!channels.any([](const Channel& each) { return each.out.tag != 0; }))
      state.shared.steps_with_publishing_connections.add(step_hash);
  }
  const RunPosition place{std::string_view(slip->run_id()).substr(0, UINT8_MAX), slip->position()};
  const std::string_view id = header.text(proto::message_id);
  const Input* input = named.input;
  // A hop with a new run id is known by its message id.
  if (named.how == NamedInput::How::unnamed && !id.empty() && !state.shared.input_index.has_delivered(place))
    input = find_run(channels, channel, searched_inputs_max, [&](const Input& each) {
              return each.run->position == place.position && each.run->message_id == id;
            }).input;
  if (input != nullptr && input->run != nullptr) return std::make_unique<InputIndex::Hop>(input->run->entry);
  return std::make_unique<InputIndex::Hop>(state.shared.input_index, place, id);
}

void note_dropped_hop(const SessionState& state, Bytes header_payload) {
  const auto header = proto::decode_content_header(header_payload);
  const auto slip = header ? proto::RoutingSlip::from(header.value().header_fields(), {}) : std::nullopt;
  if (!slip) return;
  InputIndex::Hop hop(state.shared.input_index, {slip->run_id(), slip->position()},
                      header.value().text(proto::message_id));
  hop.set_body_unknown();
  hop.set(HopState::refused_for_now);
}

}  // namespace bellhop
