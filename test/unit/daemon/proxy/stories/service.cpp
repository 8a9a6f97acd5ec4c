#include "test/unit/daemon/proxy/stories/service.h"

#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/context/store_order.h"

namespace bellhop::test::model {

namespace {

constexpr std::array task_queues{"mail.orders", "mail.refunds"};
constexpr const char* alert_queue = "mail.alerts";
constexpr const char* result_queue = "results";
constexpr size_t large_result_bytes = 40;  // above the threshold of any story

}  // namespace

Service::Service(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan)
    : clock_(clock), store_(store), sidecar_(sidecar), plan_(plan) {
  const uint64_t within_ms = clock.one_in(4) ? 4000 : 250;
  for (uint64_t count = 6 + clock.below(12); count > 0; --count) {
    clock.after(clock.one_in(2) ? 0 : clock.below(within_ms), [this] {
      enqueue('t', task_queues.at(clock_.below(task_queues.size())));
      if (plan_.takes_alerts && clock_.one_in(4)) enqueue('a', alert_queue);
    });
  }
  connect();
}

void Service::enqueue(char kind, const std::string& queue) {
  using State = Store::Object::State;
  const std::string id = kind + std::to_string(items_.size());
  Item& item = items_[id] = {padded(id, clock_.one_in(10) ? 9000 : 0), queue};
  Message message{"", queue, {}, item.payload};
  Buffer fields;
  if (clock_.one_in(kind == 'a' ? 2 : 3)) {
    item.is_claim = true;
    item.is_unreadable = kind == 't' && clock_.one_in(6);
    const std::string key =
        store_.add(item.payload, epoch_ms(), item.is_unreadable ? State::missing : State::whole);
    message.body = as_text(claim_of(key));
    put_claim_headers(fields, store_.claim(key), true);
  }
  const Buffer header = header_frame(1, message.body.size(), id, fields);
  put(message.header, proto::whole_frame(header).payload);
  message.is_mail = true;
  sidecar_.broker.enqueue(std::move(message));
}

// --- what it does ---

void Service::connect() {
  Life& life = lives_.emplace_back();
  const auto on_open = [this, &life] {
    for (uint16_t id = 1; id <= plan_.channels; ++id) open_channel(life, id);
  };
  life.client.emplace(
      clock_, sidecar_, "service-" + std::to_string(lives_.size()), "service",
      Client::Calls{on_open, [this, &life](const proto::Frame& frame) { on_frame(life, frame); }, [] {},
                    [this, &life] { end(life); }});
}

void Service::open_channel(Life& life, uint16_t id) {
  if (life.has_left) return;
  if (life.channels.contains(id)) life.channels.at(id)->ended_ms = clock_.now_ms;
  Channel& channel =
      channels_.emplace_back(Channel{&life, id, std::array<uint16_t, 4>{1, 3, 6, 6}.at(clock_.below(4))});
  life.channels[id] = &channel;
  Buffer frames = named(id, proto::method::channel_open, "");
  if (plan_.mode == Mode::confirms) proto::put_empty_method(frames, proto::method::confirm_select, id, 1);
  if (plan_.mode == Mode::transactions) put(frames, method_frame(id, proto::method::tx_select));
  proto::put_qos(frames, id, channel.prefetch);
  ask(channel, frames, proto::method::basic_qos_ok);
}

void Service::ask(Channel& channel, const Buffer& frames, uint32_t answer) {
  channel.awaited = answer;
  channel.life->client->send(frames);
}

// It starts the consumers that the channel lacks one after the other, and then works on the channel's tasks.
void Service::go_on(Channel& channel) {
  Life& life = *channel.life;
  if (channel.awaited != 0 || life.has_left) return;
  std::vector<std::string> queues{task_queues.at(channel.id % task_queues.size())};
  if (channel.id == 1 && shares_channel_) queues.emplace_back(task_queues.front());
  if (channel.id == 1 && plan_.takes_alerts) queues.emplace_back(alert_queue);
  for (const std::string& queue : queues) {
    if (!channel.consumers.contains(queue))
      return ask(channel, consume(channel.id, queue, queue, queue == alert_queue),
                 proto::method::basic_consume_ok);
  }
  if (channel.held.empty() || std::exchange(life.is_act_planned, true)) return;
  clock_.after(1 + clock_.below(20), [this, &life] { act(life); });
}

// The frames of all its channels arrive in one read.
void Service::act(Life& life) {
  life.is_act_planned = false;
  if (life.is_over || life.has_left) return;
  Buffer frames;
  for (const auto& [id, channel] : life.channels) {
    if (channel->awaited == 0 && !channel->held.empty() && !clock_.one_in(4))
      put(frames, finish_tasks(*channel));
  }
  if (!frames.empty()) life.client->send(frames);
  if (mishaps_left_ != 0 && clock_.one_in(2)) have_mishap(life);
  for (const auto& [id, channel] : life.channels) go_on(*channel);
}

Buffer Service::next_result(Channel& channel) {
  const std::string id = "r" + std::to_string(items_.size());
  channel.results.push_back(id);
  const Item& result = items_[id] = {padded(id, clock_.one_in(3) ? large_result_bytes : 0), result_queue,
                                     &channel, channel.results.size()};
  return publish(channel.id, "", result_queue, result.payload, false, id);
}

// Either its oldest tasks with one settlement, or any of them with one each.
Buffer Service::finish_tasks(Channel& channel) {
  using enum Broker::Settled;
  const bool is_multiple = clock_.one_in(2);
  Broker::Settled how = clock_.one_in(10) ? rejected : acked;
  if (requeues_left_ != 0 && clock_.one_in(8)) {
    requeues_left_--;
    how = requeued;
  }
  // The tag 0 stands for all deliveries, so none may be on its way.
  const bool may_omit_tag = is_multiple && channel.held.size() == channel.prefetch && clock_.one_in(2);
  Buffer frames;
  std::vector<uint64_t> tags;
  std::string text;
  for (uint64_t left = 1 + clock_.below(channel.held.size()); left > 0; --left) {
    const auto task =
        channel.held.begin() + static_cast<ptrdiff_t>(is_multiple ? 0 : clock_.below(channel.held.size()));
    tags.push_back(*task);
    channel.held.erase(task);
    if (!clock_.one_in(4)) {
      put(frames, next_result(channel));
      text += " " + channel.results.back();
    }
    if (is_multiple && left > 1) continue;
    const uint64_t last = may_omit_tag && channel.held.empty() ? 0 : tags.back();
    text += (is_multiple ? " up to " : " ") + std::to_string(last);
    if (how == acked) proto::put_ack(frames, channel.id, last, is_multiple);
    if (how != acked) proto::put_nack(frames, channel.id, last, is_multiple, how == requeued);
    if (plan_.mode == Mode::transactions && left > 1) continue;
    for (const uint64_t tag : tags)
      channel.settlements.try_emplace(tag, Settlement{how, channel.results.size()});
  }
  clock_.note(channel.life->client->name + " publishes and settles on channel " + std::to_string(channel.id) +
              ":" + text);
  if (plan_.mode == Mode::transactions) {
    put(frames, method_frame(channel.id, proto::method::tx_commit));
    channel.awaited = proto::method::tx_commit_ok;
  }
  if (!plan_.is_prompt) return frames;
  // Less than the second after which a session looks at its waits anyway.
  clock_.after(700, [this, &channel, tag = tags.back()] {
    clock_.expect(channel.ended_ms != UINT64_MAX ||
                      sidecar_.broker.unsettled(channel.life->client->name, tag, channel.id) == nullptr,
                  "the broker has not heard of the service's settlement after 700 ms");
  });
  return frames;
}

// Alerts come just before it, so bellhop may still hold some.
void Service::have_mishap(Life& life) {
  namespace method = proto::method;
  mishaps_left_--;
  for (uint64_t count = plan_.takes_alerts ? clock_.below(4) : 0; count > 0; --count)
    enqueue('a', alert_queue);
  Channel& channel =
      *life.channels.at(static_cast<uint16_t>(clock_.one_in(2) ? 1 : 1 + clock_.below(plan_.channels)));
  const std::string& name = life.client->name;
  const auto note = [&](const char* what) {
    clock_.note(name + ", channel " + std::to_string(channel.id) + ": " + what);
    channel.was_disturbed = true;
  };
  const uint64_t kind = clock_.below(9);
  if (kind < 3) {
    life.has_left = true;
    life.has_dropped_socket = kind != 0;
    clock_.note(name + (life.has_dropped_socket ? " drops its socket" : " closes its connection"));
    if (!life.has_dropped_socket) return life.client->close();
    life.client->leave(false);
    return end(life);
  }
  if (kind == 3 && !channel.held.empty() &&
      sidecar_.broker.unsettled(name, channel.held.front(), channel.id) != nullptr) {
    note("a task times out");
    channel.was_timed_out = true;
    return sidecar_.broker.time_out(name, channel.id);
  }
  if (channel.awaited != 0 || channel.consumers.empty()) return;
  const std::string queue =
      std::next(channel.consumers.begin(), static_cast<ptrdiff_t>(clock_.below(channel.consumers.size())))
          ->first;
  if (kind == 4) {
    note("the broker cancels a queue's consumers");
    life.channels.at(1)->was_disturbed = true;
    sidecar_.broker.cancel_consumers(queue);
  } else if (kind == 5) {
    note("it cancels a consumer");
    ask(channel, cancel(channel.id, queue), method::basic_cancel_ok);
  } else if (kind == 6) {
    note("it closes the channel");
    ask(channel, close(channel.id, 200, "bye"), method::channel_close_ok);
  } else {
    note("it asks for a missing queue");
    channel.deserved_code = 404;
    ask(channel, missing_queue_declaration(channel.id), method::queue_declare_ok);
  }
}

void Service::end(Life& life) {
  if (!std::exchange(life.is_over, true))
    clock_.after(life.client->is_open() ? 50 : 500, [this] { connect(); });
}

// --- what it hears ---

void Service::on_frame(Life& life, const proto::Frame& frame) {
  namespace method = proto::method;
  const uint32_t number = method_of(frame);
  if (number == method::connection_close) {
    life.was_told_close = !std::exchange(life.has_left, true);
    life.client->send(connection_close_ok());
    return end(life);
  }
  Channel& channel = *life.channels.at(frame.channel);
  const auto expect_in_turn = [&](bool holds) {
    if (!holds) clock_.expect(false, "the service gets '" + shown(frame.raw).substr(0, 40) + "' out of turn");
  };
  expect_in_turn(channel.arriving.has_value() == (number == 0));
  if (number == 0) {
    if (channel.arriving && channel.arriving->add(frame))
      on_delivery(channel, *std::exchange(channel.arriving, std::nullopt));
  } else if (number == method::basic_deliver) {
    const proto::Deliver deliver = proto::decode_deliver(frame.payload).value();
    channel.arriving.emplace(Message{"", std::string(deliver.consumer_tag)}).tag = deliver.delivery_tag;
  } else if (number == method::basic_ack || number == method::basic_nack) {
    on_confirm(channel, proto::decode_settle(frame.payload).value(), number);
  } else if (number == method::channel_close) {
    on_channel_close(channel, proto::decode_close(frame.payload).value());
  } else if (number == method::basic_cancel) {
    channel.consumers.erase(proto::decode_consume_ok(frame.payload).value());
    go_on(channel);
  } else if (number != method::channel_open_ok && number != method::tx_select_ok &&
             number != method::confirm_select_ok) {
    expect_in_turn(number == std::exchange(channel.awaited, 0));
    if (number == method::channel_close_ok) return open_channel(life, channel.id);
    if (number == method::basic_consume_ok)
      channel.consumers[proto::decode_consume_ok(frame.payload).value()] = 0;
    if (number == method::basic_cancel_ok)
      channel.consumers.erase(proto::decode_consume_ok(frame.payload).value());
    if (number == method::tx_commit_ok) {
      for (const std::string& id : channel.results) items_.at(id).outcome = number;
    }
    go_on(channel);
  }
}

// The message's routing key is the tag of its consumer.
void Service::on_delivery(Channel& channel, const Message& message) {
  Item* const item = item_of(message);
  const std::string id = message.id();
  const auto consumer = channel.consumers.find(message.routing_key);
  if (item == nullptr || consumer == channel.consumers.end() || item->queue != consumer->first)
    return clock_.expect(false, "'" + id + "' is handed to the wrong consumer, or to one that has ended");
  const bool is_alert = item->queue == alert_queue;
  if (is_alert) item->ends++;
  // An alert whose park has failed is handed over as it stands, behind those that came meanwhile.
  if (is_alert && item->was_park_refused)
    return clock_.expect(store_.payload_of(message.body) == item->payload, id + " has another claim");
  clock_.expect(std::exchange(consumer->second, message.tag) < message.tag, id + " is overtaken or repeated");
  clock_.expect(!item->is_unreadable && message.body == item->payload,
                id + " is not handed over as it was sent");
  if (is_alert) return;
  channel.held.push_back(message.tag);
  go_on(channel);
}

void Service::on_confirm(Channel& channel, const proto::Settle& confirm, uint32_t outcome) {
  const uint64_t last = confirm.delivery_tag;
  if (plan_.mode != Mode::confirms || last == 0 || last > channel.results.size())
    return clock_.expect(false, "the service gets a confirm without a publish");
  for (uint64_t number = confirm.multiple ? 1 : last; number <= last; ++number) {
    const std::string& id = channel.results[number - 1];
    Item& result = items_.at(id);
    clock_.expect(result.outcome == 0 || number != last, id + " has two outcomes");
    if (result.outcome == 0) result.outcome = outcome;
  }
}

// If its own close has crossed this one, it waits for the answer before it uses the number again.
void Service::on_channel_close(Channel& channel, const proto::Close& close) {
  Life& life = *channel.life;
  const std::string text = life.client->name + " loses channel " + std::to_string(channel.id) + ": " +
                           std::string(close.reply_text);
  clock_.note(text);
  clock_.expect(close.reply_code == channel.deserved_code ||
                    (close.reply_code == 406 && channel.was_timed_out) ||
                    (close.reply_code == 541 && has_dropped_result(channel, channel.results.size())),
                text);
  if (life.has_left) return;
  life.client->send(method_frame(channel.id, proto::method::channel_close_ok));
  if (channel.awaited != proto::method::channel_close_ok) open_channel(life, channel.id);
}

std::string Service::what_waits() const {
  const Life& life = lives_.back();
  if (life.is_over) return {};
  if (life.has_left) return "the service waits for its close";
  for (const auto& [id, channel] : life.channels) {
    if (channel->awaited != 0) return "the service waits for an answer";
    const auto is_open = [this](const std::string& each) { return items_.at(each).outcome == 0; };
    if (plan_.mode == Mode::confirms && std::ranges::any_of(channel->results, is_open))
      return "the service waits for a confirm";
  }
  return {};
}

// --- the checks ---

Service::Item* Service::item_of(const Message& message) {
  const auto found = items_.find(message.id());
  return found != items_.end() ? &found->second : nullptr;
}

// The service opens a number again only when the broker is done with its last channel.
Service::Channel& Service::channel_of(const Message& message, const Broker::Peer& peer) {
  return *std::ranges::find(lives_, peer.name, [](const Life& each) {
            return each.client->name;
          })->channels.at(message.channel);
}

// The reader's checks look closer at how long a delivery must wait for its store.
bool Service::has_met_bad_store(const Item& task) const {
  return task.is_unreadable || store_.history_of(task.payload).has_failed_read ||
         store_.latency_ms_max > stalled_after_ms;
}

// The store has refused its payload, or a drain has not waited for the store.
bool Service::is_unstored(const Item& result) const {
  const Store::History& history = store_.history_of(result.payload);
  return result.payload.size() == large_result_bytes && history.stored_ms == UINT64_MAX &&
         (history.has_failed_upload || result.channel->life->client->was_drained());
}

// Without confirms, bellhop then closes the channel, and forwards no later ack.
bool Service::has_dropped_result(const Channel& channel, size_t among_first) const {
  return plan_.mode != Mode::confirms &&
         std::any_of(
             channel.results.begin(), channel.results.begin() + static_cast<ptrdiff_t>(among_first),
             [this](const std::string& id) { return items_.at(id).ends == 0 && is_unstored(items_.at(id)); });
}

void Service::on_settled(const Message& message, const Broker::Peer& peer, Broker::Settled how) {
  Channel& channel = channel_of(message, peer);
  Item& item = *item_of(message);
  const std::string id = message.id();
  if (item.queue == alert_queue) {
    item.channel = &channel;
    item.sent_ms = clock_.now_ms;
    return;
  }
  if (how == Broker::Settled::requeued) return on_taken_back(message, peer);
  const auto said = channel.settlements.find(message.tag);
  if (said == channel.settlements.end()) {
    return clock_.expect(
        how == Broker::Settled::acked ? item.is_parked : plan_.rejects_unreadable && has_met_bad_store(item),
        id + " is settled without the service");
  }
  item.ends++;
  clock_.expect(said->second.how == how, id + " is not settled as the service has said");
  // docs/internals/decisions.md, "Order survives concurrency". Only a nack can stand for a result.
  for (size_t index = 0; index < said->second.results; ++index) {
    const Item& result = items_.at(channel.results[index]);
    if (result.ends == 0 && !(plan_.mode == Mode::confirms && is_unstored(result)))
      clock_.expect(false, "the settlement of " + id + " overtakes " + channel.results[index]);
  }
}

void Service::on_taken_back(const Message& message, const Broker::Peer& peer) {
  channel_of(message, peer).given_back.insert_or_assign(message.tag, message);
  item_of(message)->spare_copies++;
}

void Service::on_routed(const Message& message, const std::string& to) {
  Item* const item = item_of(message);
  if (item == nullptr) return;
  const std::string id = message.id();
  const bool is_result = item->queue == result_queue;
  clock_.expect(
      to == item->queue + (is_result ? "" : ".parked") && store_.payload_of(message.body) == item->payload,
      id + " does not reach its queue as it was sent");
  item->is_parked = !is_result;
  if (item->ends++ == 0 && is_result)
    clock_.expect(std::exchange(item->channel->last_arrived, item->number) < item->number,
                  id + " is overtaken");
  clock_.expect(is_result || item->queue == alert_queue || item->is_unreadable ||
                    clock_.excuses(has_met_bad_store(*item), manual::store_away),
                id + " is parked without a reason");
}

void Service::on_refused(const Message& message) {
  if (Item* const item = item_of(message)) item->was_park_refused = true;
}

void Service::on_confirm_lost(const Message& message) {
  if (Item* const item = item_of(message)) item->spare_copies++;
}

// A settlement counts even if it stands behind an upload, and the service has left meanwhile.
void Service::judge(const Channel& channel) {
  const Client& client = *channel.life->client;
  for (const auto& [tag, task] : channel.given_back) {
    const auto said = channel.settlements.find(tag);
    clock_.expect(
        said == channel.settlements.end() || said->second.how == Broker::Settled::requeued ||
            clock_.excuses(has_dropped_result(channel, said->second.results), manual::failed_upload) ||
            clock_.excuses(channel.was_timed_out || was_cut_off(channel), manual::at_least_once),
        task.id() + " comes again, although " + client.name + " has settled it");
  }
}

// An incident has ended its connection, and that was before the channel's own end or soon after it.
bool Service::was_cut_off(const Channel& channel) const {
  const Client& client = *channel.life->client;
  const Broker::Peer& peer = *client.peer();
  return (client.was_hit() || (peer.was_blocked && channel.life->has_left)) &&
         (peer.was_blocked || peer.ended_ms - Closing::republish_wait_ms <= channel.ended_ms);
}

void Service::judge_result(const std::string& id, const Item& result) {
  const Channel& channel = *result.channel;
  if (result.outcome == proto::method::basic_nack)
    return clock_.expect(result.ends == 0 && is_unstored(result), id + " is nacked without a reason");
  if (result.ends != 0) return;
  clock_.expect(result.outcome == 0, id + " is confirmed and lost");
  const bool is_dropped =
      is_unstored(result) ||
      has_dropped_result(channel, plan_.mode == Mode::transactions ? channel.results.size() : result.number);
  clock_.expect(excuses_loss(clock_, is_dropped || channel.was_timed_out, manual::dropped_publishes) ||
                    excuses_loss(clock_, was_cut_off(channel), manual::unconfirmed_losses),
                id + " is lost, and no incident has hit it");
}

// An incident that ends the connection still lets bellhop hand over or park most alerts.
bool Service::is_lost_to_incident(const Item& alert) const {
  const Channel& channel = *alert.channel;
  if (!was_cut_off(channel)) return false;
  const Client& client = *channel.life->client;
  const Broker::Peer& peer = *client.peer();
  if (sidecar_.killed_ms(alert.sent_ms, client.wire->closed_ms()) != UINT64_MAX || client.was_killed())
    return true;
  // A blocked broker reads neither a cancel nor a close.
  if (peer.was_blocked && (client.was_drained() || !channel.life->was_told_close)) return true;
  if (!client.has_lost_broker()) return false;
  const bool was_in_transit =
      peer.was_severed && alert.sent_ms + sidecar_.broker.latency_ms_max >= peer.lost_ms;
  const bool may_have_been_parking = channel.was_disturbed || channel.ended_ms != UINT64_MAX ||
                                     !channel.life->was_told_close || client.was_drained();
  // Only a claim stays behind a payload that has not come.
  return was_in_transit || may_have_been_parking ||
         (alert.is_claim && std::ranges::any_of(items_, [&](const auto& each) {
            const Item& earlier = each.second;
            const Store::History& history = store_.history_of(earlier.payload);
            return earlier.queue == alert_queue && earlier.channel == &channel && earlier.is_claim &&
                   earlier.sent_ms <= alert.sent_ms && history.fetched_ms >= peer.lost_ms &&
                   (history.has_failed_read || store_.latency_ms_max > Closing::republish_wait_ms / 2);
          }));
}

// The broker has gone while an earlier delivery of the alert's channel was waiting for its payload. A fetch
// for another delivery of the same task does not count.
bool Service::is_behind_unfetched_task(const Item& alert) const {
  const Client& client = *alert.channel->life->client;
  return alert.is_claim && client.has_lost_broker() &&
         std::ranges::any_of(alert.channel->given_back, [&](const auto& each) {
           const Message& delivery = each.second;
           const Item& task = items_.at(delivery.id());
           return task.is_claim && delivery.delivered_ms <= alert.sent_ms &&
                  !store_.was_fetched(task.payload, delivery.delivered_ms, client.peer()->lost_ms);
         });
}

// The end of its channel alone must not lose it.
void Service::judge_alert(const std::string& id, const Item& alert) {
  if (alert.ends != 0) return;
  const Channel& channel = *alert.channel;
  const bool has_met_closed_socket = channel.life->has_dropped_socket && channel.ended_ms == UINT64_MAX;
  // A session whose client has left does not wait out an alarm if that client had consumers with acks.
  const bool has_blocked_park = channel.life->has_left && sidecar_.broker.has_blocked_park(id);
  clock_.expect(
      excuses_loss(clock_, alert.was_park_refused, manual::lost_park) ||
          excuses_loss(clock_, has_met_closed_socket || has_blocked_park || is_lost_to_incident(alert),
                       manual::no_ack_losses) ||
          clock_.excuses(is_behind_unfetched_task(alert), known::claim_behind_job),
      id + " is neither handed over nor parked");
}

void Service::judge() {
  std::erase_if(sidecar_.broker.kept, [this](const auto& each) { return item_of(each.second) != nullptr; });
  for (const Channel& channel : channels_) judge(channel);
  for (const auto& [id, item] : items_) {
    clock_.expect(item.ends <= 1 || clock_.excuses(item.ends <= 1 + item.spare_copies, manual::at_least_once),
                  id + " is repeated");
    if (item.queue == result_queue) judge_result(id, item);
    if (item.queue == alert_queue) judge_alert(id, item);
  }
}

}  // namespace bellhop::test::model
