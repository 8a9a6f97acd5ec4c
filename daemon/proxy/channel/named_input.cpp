#include "daemon/proxy/channel/named_input.h"

#include <algorithm>

#include "daemon/proxy/channel/run_tracking.h"

namespace bellhop {

namespace {

// Without bellhop-ack a hop works without its input too, so a long search does not pay.
constexpr size_t searched_inputs_max = 256;

// An ack cannot overtake a hop on its own channel.
bool takes_hop(const FoundInput& found, const Channel& hops_channel) {
  return found.input != nullptr && !found.channel->tx && found.channel->end.is_open() &&
         found.input->takes_result() &&
         (found.channel != &hops_channel || found.input->state != InputState::awaits_late_hop);
}

// For a slip that leads to no input here. False: it is of a delivery that is gone, and the tag is another's.
bool may_mean_tag(std::string_view step, const Channel& channel, const Input* tagged) {
  if (step.empty()) return true;
  const auto is_its_step = [step](const auto& each) {
    return each.plan != nullptr && each.plan->step == step;
  };
  if (tagged != nullptr && is_its_step(*tagged)) return tagged->run == nullptr;
  // A slip at a step that the channel does not serve is no input's: the worker has written it.
  if (channel.consumers.find_if(is_its_step) == nullptr) return true;
  // With no other consumer, the delivery came before a reload made its queue a step.
  return tagged == nullptr &&
         channel.consumers.find_if([](const Consumer& each) { return each.plan == nullptr; }) == nullptr;
}

// The worker has given its hop a new run id, but the message id is that of the tagged input and of no other.
bool is_new_run_of(const Input& tagged, const ParsedHeader& hop, const Channel& channel) {
  const std::string_view message_id = hop.text(proto::message_id);
  const auto has_id = [&](const Input& each) {
    return each.run != nullptr && each.run->message_id == message_id;
  };
  return !message_id.empty() && has_id(tagged) &&
         (hop.sent_at_ms == 0 || hop.sent_at_ms == tagged.run->sent_at_ms) &&
         channel.inputs.find_oldest(searched_inputs_max, [&](const Input& each) {
           return has_id(each) && each.run->id != tagged.run->id;
         }) == nullptr;
}

}  // namespace

NamedInput input_named_by(const SessionState& state, const Channels& channels, Channel& channel,
                          const ParsedHeader& header) {
  using How = NamedInput::How;
  const InputIndex& index = state.shared.input_index;
  const std::optional<uint64_t> tag = header.ack ? input_tag_of(channel.tags, header.table) : 0;
  const Input* const tagged = channel.inputs.find(tag.value_or(0));
  const NamedInput as_tagged{{&channel, tagged}, tag ? How::by_tag : How::wrongly, tag.value_or(0)};
  const RunPosition place{header.slip.run_id.substr(0, UINT8_MAX), header.slip.position};
  const std::string_view id = header.text(proto::message_id);
  const bool is_its_run = tagged != nullptr && tagged->run != nullptr && tagged->run->id == place.run;
  // The HTTP door writes the tag itself.
  if (tag != 0 &&
      (place.run.empty() || !header.has_route() || state.local != nullptr || (!tag && *header.ack <= 0) ||
       (is_its_run && (id.empty() || tagged->run->message_id == id))))
    return as_tagged;
  if (!header.has_route()) return {};
  const auto inputs_with = [&](std::optional<std::string_view> message_id) {
    std::vector<FoundInput> inputs;
    if (!channels.any([](const Channel& each) { return !each.inputs.empty(); })) return inputs;
    for (const ChannelTag& each :
         index.inputs_at(*state.inbox, place, message_id, tag == 0 ? searched_inputs_max : SIZE_MAX)) {
      if (const FoundInput found = channels.find_input(each); takes_hop(found, channel))
        inputs.push_back(found);
    }
    return inputs;
  };
  std::vector<FoundInput> inputs = inputs_with(id);
  const bool has_id = !inputs.empty();
  if (!has_id && is_its_run) return as_tagged;
  if (!has_id) inputs = inputs_with({});
  const auto number = static_cast<uint64_t>(header.ack.value_or(0));
  const bool is_ambiguous = tag != 0 && state.shared.ambiguous_places.has(place.key());
  // Among siblings the one with that tag comes first, and then the oldest of the publish's own channel.
  const auto best = std::ranges::min_element(inputs, {}, [&](const FoundInput& each) {
    return std::tuple(each.input->tag != number, each.channel != &channel, each.channel->id, each.input->tag);
  });
  if (tag == 0) return {inputs.empty() ? FoundInput{} : *best};
  // Where no message id breaks the tie, a stale hop takes no sibling. One whose tag has an offset must take
  // some, or that would never be settled. A tag that a hop has taken by its slip was never named, so it is
  // not stale.
  const bool is_tie = is_ambiguous && (!has_id || id.empty() || inputs.size() > 1);
  const bool is_stale = (!tag && number <= channel.out.tag && !channel.replied.contains(number)) ||
                        (!has_id && channel.hops.keep_message_ids);
  if (!inputs.empty() && (!is_tie || !is_stale || best->input->tag == number))
    return {*best, How::by_slip, best->input->tag};
  if (tag && (may_mean_tag(header.step, channel, tagged) ||
              (tagged != nullptr && is_new_run_of(*tagged, header, channel) && !index.has_delivered(place))))
    return as_tagged;
  // The tag cannot be meant for this channel, and no nack could tell the worker. Its ack will follow.
  if (!channel.confirm && channel.consumers.size() == 0 && channel.inputs.empty() &&
      channel.tags.client_unsettled() == 0)
    return {};
  return {{}, How::gone, 0, is_ambiguous && channel.out.tag != 0};
}

void note_match(const SessionState& state, const NamedInput& named, const ParsedHeader& header) {
  const RunInput* const run = named.input->run.get();
  const std::string_view id = header.text(proto::message_id);
  if (run == nullptr || id.empty()) return;
  named.channel->hops.keep_message_ids = id == run->message_id;
  if ((named.how == NamedInput::How::by_slip && id != run->message_id) || header.slip.run_id != run->id)
    state.shared.ambiguous_places.add(RunPosition{run->id, run->position}.key());
}

void take_from_worker(const NamedInput& named) {
  if (named.how != NamedInput::How::by_slip) return;
  if (named.input->state == InputState::with_worker) return named.channel->replied.add(named.tag);
  named.channel->move(*named.input, InputState::with_worker);
}

std::unique_ptr<InputIndex::Hop> begin_running_hop(const SessionState& state, const Channels& channels,
                                                   Channel& channel, const ParsedHeader& header) {
  channel.hops.come_here = true;
  const NamedInput named = header.ack ? input_named_by(state, channels, channel, header) : NamedInput{};
  if (named.how == NamedInput::How::by_tag || named.is_forwarded || !header.has_route()) return nullptr;
  if (!header.step.empty() && channel.out.tag == 0) {
    const uint64_t step_hash = std::hash<std::string_view>{}(header.step);
    state.shared.steps_hopping_apart.add(step_hash);
    if (!channels.any([](const Channel& each) { return each.out.tag != 0; }))
      state.shared.steps_with_publishing_connections.add(step_hash);
  }
  const RunPosition place{header.slip.run_id, header.slip.position};
  const std::string_view id = header.text(proto::message_id);
  const Input* input = named.input;
  // A hop with a new run id is known by its message id.
  if (named.how == NamedInput::How::unnamed && !id.empty() &&
      !state.shared.input_index.has_delivered(place)) {
    const auto find_on = [&](Channel* holder) {
      if (input != nullptr || holder == nullptr) return;
      input = holder->inputs.find_oldest(searched_inputs_max, [&](const Input& each) {
        return each.run != nullptr && each.run->position == place.position && each.run->message_id == id &&
               takes_hop({holder, &each}, channel);
      });
    };
    find_on(&channel);
    for (const auto& other : channels.all()) find_on(other.get());
  }
  if (input != nullptr && input->run != nullptr) return std::make_unique<InputIndex::Hop>(input->run->entry);
  return std::make_unique<InputIndex::Hop>(state.shared.input_index, place, id);
}

void note_dropped_hop(const SessionState& state, Bytes header_payload) {
  const ParsedHeader header(header_payload);
  if (!header.has_route()) return;
  InputIndex::Hop hop(state.shared.input_index, {header.slip.run_id, header.slip.position},
                      header.text(proto::message_id));
  hop.set_body_unknown();
  hop.set(HopState::refused_for_now);
}

}  // namespace bellhop
