#include "daemon/proxy/settle/left_deliveries.h"

#include <map>
#include <set>
#include <utility>

#include "daemon/proxy/channel/named_input.h"

namespace bellhop {

namespace {

// The deliveries of one channel that queued settlements, hops and verdicts name.
struct AnsweredTags {
  uint64_t up_to = 0;
  std::set<uint64_t> single;

  void add(const proto::Settle& settle) {
    single.insert(settle.delivery_tag);
    if (settle.multiple) up_to = std::max(up_to, settle.delivery_tag == 0 ? UINT64_MAX : settle.delivery_tag);
  }
  bool contains(uint64_t tag) const { return tag <= up_to || single.contains(tag); }
};

std::map<uint16_t, AnsweredTags> find_answered_tags(const SessionState& state, const Channels& channels) {
  std::map<uint16_t, AnsweredTags> by_channel;
  for (Channel& channel : channels.visit(ChannelGroup::active)) {
    for (const PublishQueue::Entry& entry : channel.publishes.entries()) {
      if (entry.kind == PublishQueue::Entry::Kind::method) {
        const Bytes method = proto::whole_frame(entry.frames).payload;
        if (!is_settlement(proto::method_number(method))) continue;
        if (const auto settle = proto::decode_settle(method)) by_channel[channel.id].add(settle.value());
      } else if (entry.job != nullptr && entry.job->may_name_input()) {
        const NamedInput named = input_named_by(state, channels, channel, ParsedHeader(entry.job->header()));
        if (named.tag != 0) by_channel[named.channel->id].single.insert(named.tag);
      }
    }
  }
  return by_channel;
}

// RabbitMQ takes no method during a commit.
bool takes_own_methods(const Channel& channel) {
  return channel.end.is_open() && !channel.tx.awaits_end();
}

}  // namespace

bool is_among(StoppedConsumers which, const Consumer& consumer, const SessionState& state) {
  if (which == StoppedConsumers::with_acks)
    return !consumer.no_ack && !state.serves_replies_from(consumer.temporary_queue);
  if (which == StoppedConsumers::without_acks &&
      (!consumer.no_ack || (consumer.temporary_queue != 0 && state.serves().temporary_no_ack_consumers)))
    return false;
  // The broker refuses a call whose channel has no consumer for the direct reply.
  return consumer.queue != direct_reply_queue;
}

void LeftDeliveries::stop_consumers(StoppedConsumers which) {
  const auto is_stopped = [this, which](const Consumer& each) { return is_among(which, each, state_); };
  for (Channel& channel : channels_.visit(ChannelGroup::all)) {
    if (!takes_own_methods(channel)) continue;
    for (const std::string& tag : channel.consumers.stop_if(is_stopped))
      proto::put_cancel(to_broker_.own(channel), channel.id, tag);
    if (which == StoppedConsumers::without_acks) continue;  // a consumer with acks would get them again
    for (const uint64_t tag : std::exchange(channel.unhanded_tags, {})) {
      const Input* const input = channel.inputs.find(tag);
      if ((input == nullptr || input->state == InputState::arriving) && !channel.refuses_requeues &&
          channel.tags.owner(tag) == TagWindow::Owner::bellhop)
        proxy_acks_.requeue(channel, tag);
    }
  }
}

void LeftDeliveries::requeue_unanswered(const HasOutcome& has_outcome) {
  if (channels_.unacknowledged() == 0) return;
  auto answered = find_answered_tags(state_, channels_);
  for (Channel& channel : channels_.visit(ChannelGroup::all)) {
    if (!takes_own_methods(channel) || channel.refuses_requeues) continue;
    std::vector<uint64_t> unanswered;
    for (const uint64_t tag : channel.tags.covered_by_multiple(0)) {
      Input* const input = channel.inputs.find(tag);
      if (answered[channel.id].contains(tag) || (has_outcome && has_outcome(channel, tag))) {
        if (input != nullptr) input->has_queued_outcome = true;
      } else if (input == nullptr || !input->is_answer_under_way()) {
        unanswered.push_back(tag);
      }
    }
    if (unanswered.empty()) continue;
    // The loss of the worker counts as it would at the channel's end, here and at the broker.
    lost_workers_.on_channel_end(channel, true);
    for (const uint64_t tag : unanswered) {
      if (channel.tags.owner(tag) != TagWindow::Owner::client) continue;
      channel.take_from_client(tag, InputState::given_back);
      proxy_acks_.hand_back(channel, tag);
    }
  }
}

}  // namespace bellhop
