#include "test/unit/daemon/proxy/stories/ending/deliveries.h"

namespace bellhop::test::model::ending {

namespace {

// The manual's figure for a payload that is being fetched, for a cancel, and for the broker's close-ok.
constexpr uint64_t wait_ms = 5000;
constexpr uint64_t turn_ms = 20;  // for a session's turns, and the client's wire
// Rule 23; and what may have left bellhop before the cancel, or have begun to.
constexpr size_t allowance_bytes = size_t{4} << 20, under_way_bytes_max = size_t{3} << 19;

}  // namespace

// --- what happens ---

void Deliveries::on_sent(const Message& message, uint64_t arrives_ms) {
  const std::string_view queue = !message.is_mail                    ? job_queue
                                 : message.routing_key == feed_queue ? feed_queue
                                                                     : reply_queue;
  Channel& channel = channels_[message.channel];
  if (channel.contains(message.tag)) return;
  channel[message.tag] = {message.id(), store_.payload_of(message.body), queue,
                          store_.object_of(message.body) != nullptr, arrives_ms};
}

Deliveries::Delivery* Deliveries::latest_of(const Message& message) {
  const std::string id = message.id();
  Delivery* latest = nullptr;
  for (auto& [number, channel] : channels_) {
    for (auto& [tag, each] : channel) latest = each.id == id ? &each : latest;
  }
  return latest;
}

void Deliveries::on_routed(const Message& message, const std::string& to) {
  Delivery* const delivery = latest_of(message);
  if (delivery == nullptr) return;
  delivery->copies++;
  const bool belongs_there =
      delivery->is_job() ? times_.timed_out_ms != never && !to.ends_with(".parked") : to.ends_with(".parked");
  clock_.expect(belongs_there && store_.payload_of(message.body) == delivery->payload,
                delivery->id + " goes to " + to + " without a reason, or has changed");
  // A consumer that nobody has cancelled would go on losing deliveries until the alarm's end.
  clock_.expect(!plan_.is_feed_temporary || times_.close_ok_ms == never || times_.timed_out_ms != never ||
                    was_drained(),
                "the close-ok does not wait for the parks of a temporary queue");
}

void Deliveries::on_job_settled(const Message& message, Broker::Settled how) {
  if (how == Broker::Settled::requeued) return;
  Delivery& job = channels_.at(message.channel).at(message.tag);
  job.is_settled = true;
  const bool has_timed_out = times_.timed_out_ms != never && job.handed_ms != never;
  clock_.expect(job.is_acked || (has_timed_out && (job.copies != 0 || how == Broker::Settled::rejected)),
                job.id + " is settled without its handler");
}

void Deliveries::on_confirm_lost(const Message& message) {
  if (Delivery* const delivery = latest_of(message)) delivery->lost_confirms++;
}

void Deliveries::on_handed(const Message& message) {
  Channel& channel = channels_[message.channel];
  const auto found = channel.find(message.tag);
  if (found == channel.end())
    return clock_.expect(false, "the consumer gets a tag that the broker has not used");
  Delivery& delivery = found->second;
  const std::string& id = delivery.id;
  clock_.note("the consumer gets " + id);
  clock_.expect(std::exchange(delivery.handed_ms, clock_.now_ms) == never, id + " is handed over twice");
  clock_.expect(message.body == delivery.payload && message.routing_key == delivery.queue,
                id + " is not handed over as it was sent");
  // The broker's end lets plain deliveries pass a missing payload, but that one is never handed over.
  for (auto later = std::next(found); later != channel.end(); ++later) {
    const Delivery& other = later->second;
    clock_.expect(other.handed_ms == never || (is_reply(other) && other.queue != delivery.queue &&
                                               is_behind_claim(channel, message.tag, &Delivery::is_job)),
                  id + " is overtaken by " + other.id);
  }
  clock_.expect(times_.cancel_ok_ms == never, id + " follows the cancel-ok");
  // Rule 20.
  clock_.expect(
      !delivery.is_job() || ready_ms(delivery) <= std::min(times_.timed_out_ms, times_.close_asked_ms),
      id + " is handed to a consumer that is being closed");
}

void Deliveries::on_client_ack(uint64_t tag) {
  channels_.at(1).at(tag).is_acked = true;
}

void Deliveries::on_close_ok() {
  clock_.note("the consumer gets its close-ok");
  times_.close_ok_ms = clock_.now_ms;
}

// A library reads nothing there, so such a delivery counts as lost.
void Deliveries::on_frame_behind_close_ok(const proto::Frame& frame) {
  const uint32_t number = method_of(frame);
  if (number == 0) return;
  if (number != proto::method::basic_deliver)
    return clock_.expect(false, "the consumer gets a method behind its close-ok");
  const Channel& channel = channels_[frame.channel];
  const uint64_t tag = proto::decode_deliver(frame.payload).value().delivery_tag;
  const auto is_unhanded = [](const Delivery& each) { return each.handed_ms == never; };
  const bool is_late = link->was_blocked || is_behind_claim(channel, tag, is_unhanded);
  clock_.expect(clock_.excuses(is_late && !channel.at(tag).is_job(), known::delivery_behind_close_ok),
                channel.at(tag).id + " follows the close-ok");
}

// --- what explains a delivery's fate ---

bool Deliveries::is_temporary(const Delivery& delivery) const {
  return delivery.queue == reply_queue || (delivery.queue == feed_queue && plan_.is_feed_temporary);
}

// From when bellhop could have all of it.
uint64_t Deliveries::ready_ms(const Delivery& delivery) const {
  return std::max(delivery.arrives_ms,
                  delivery.is_claim ? store_.history_of(delivery.payload).fetched_ms : 0);
}

// When the connection's end has begun.
uint64_t Deliveries::end_ms() const {
  return std::min({times_.timed_out_ms, times_.cancel_asked_ms, times_.close_asked_ms, link->lost_ms});
}

// A park needs both of the session's connections.
bool Deliveries::has_met_alarm() const {
  return std::ranges::any_of(sidecar_.broker.peers(), &Broker::Peer::was_blocked);
}

// The session has stayed for its parks, so it must also park what has come meanwhile.
bool Deliveries::has_outlived_client() const {
  const auto has_park = [](const auto& channel) {
    return std::ranges::any_of(channel.second, [](const auto& each) { return each.second.copies != 0; });
  };
  return times_.close_ok_ms != never && link->ended_ms > times_.close_ok_ms + plan_.link_ms &&
         std::ranges::any_of(channels_, has_park);
}

// It is such a claim itself, or follows one on its channel.
bool Deliveries::is_behind_claim(const Channel& channel, uint64_t tag,
                                 const std::function<bool(const Delivery&)>& is_such) const {
  return std::any_of(channel.begin(), channel.upper_bound(tag),
                     [&is_such](const auto& each) { return each.second.is_claim && is_such(each.second); });
}

bool Deliveries::is_lost_with_broker(const Channel& channel, uint64_t tag) const {
  const Delivery& delivery = channel.at(tag);
  const uint64_t lost_ms = link->lost_ms;
  if (lost_ms == never) return false;
  if (link->was_severed && delivery.arrives_ms >= lost_ms) return true;
  const auto is_unhanded = [](const Delivery& each) { return each.handed_ms == never; };
  // Its park needed the broker.
  if (times_.close_asked_ms != never) return plan_.read_ms != 0 || is_behind_claim(channel, tag, is_unhanded);
  return delivery.is_claim && is_behind_claim(channel, tag, [&](const Delivery& each) {
           const bool was_awaited =
               times_.told_ms >= lost_ms + wait_ms && ready_ms(each) >= lost_ms + wait_ms;
           return is_unhanded(each) && (store_.history_of(each.payload).has_failed_read || was_awaited);
         });
}

bool Deliveries::is_lost_behind_job(const Channel& channel, uint64_t tag) const {
  return link->lost_ms != never && channel.at(tag).is_claim &&
         is_behind_claim(channel, tag,
                         [](const Delivery& each) { return each.is_job() && each.handed_ms == never; });
}

bool Deliveries::is_lost_at_close(const Channel& channel, uint64_t tag) const {
  const Delivery& delivery = channel.at(tag);
  const uint64_t asked_ms = times_.close_asked_ms;
  if (asked_ms == never) return false;
  const auto may_be_unread = [this](const Delivery& each, uint64_t at_ms) {
    return plan_.read_ms != 0 || each.arrives_ms >= at_ms;
  };
  // Behind the relayed close nothing is parked, and the backlog has only so much time.
  const auto follows_close = [&](uint64_t relayed_ms) {
    const bool is_time_up = times_.close_ok_ms >= relayed_ms + (was_drained() ? 0 : wait_ms);
    return (is_time_up && may_be_unread(delivery, relayed_ms)) ||
           is_behind_claim(channel, tag,
                           [&](const Delivery& each) { return may_be_unread(each, relayed_ms); });
  };
  // No cancel has ended its consumer.
  if (times_.blocking_publish_ms != never && !has_outlived_client() && may_be_unread(delivery, asked_ms))
    return true;
  if (is_temporary(delivery))
    return follows_close(asked_ms) || delivery.arrives_ms + turn_ms >= times_.close_ok_ms;
  // The cancel's answer has taken too long.
  return times_.close_ok_ms >= asked_ms + wait_ms && !has_outlived_client() &&
         follows_close(asked_ms + wait_ms);
}

// bellhop cancels no consumer before it closes the connection.
bool Deliveries::is_lost_at_timeout(const Channel& channel, uint64_t tag) const {
  return times_.timed_out_ms != never && times_.told_ms != never &&
         (channel.at(tag).arrives_ms + turn_ms >= times_.told_ms ||
          is_behind_claim(channel, tag, [this](const Delivery& each) {
            return !each.is_job() && each.arrives_ms >= times_.timed_out_ms && each.handed_ms == never &&
                   each.copies == 0;
          }));
}

// --- the checks at the story's end ---

// A delivery waits only for its own payload and for those in front of it. A reply waits for no job.
void Deliveries::judge_wait(const Channel& channel, uint64_t tag) {
  const Delivery& delivery = channel.at(tag);
  uint64_t due_ms = 0;
  for (auto each = channel.begin(); each != channel.upper_bound(tag); ++each) {
    if (!each->second.is_job() || !is_reply(delivery)) due_ms = std::max(due_ms, ready_ms(each->second));
  }
  clock_.expect(
      plan_.read_ms != 0 || due_ms == never || std::min(delivery.handed_ms, end_ms()) <= due_ms + turn_ms,
      delivery.id + " waits without a reason");
}

void Deliveries::judge_no_ack(const Channel& channel, uint64_t tag) {
  const Delivery& delivery = channel.at(tag);
  const size_t ends = delivery.copies + (delivery.handed_ms != never ? 1 : 0);
  clock_.expect(ends <= 1 || clock_.excuses(delivery.handed_ms == never && ends <= 1 + delivery.lost_confirms,
                                            manual::second_connection),
                delivery.id + " is repeated");
  const bool has_waited = std::ranges::any_of(channels_, [this](const auto& each) {
    return is_behind_claim(each.second, never,
                           [this](const Delivery& claim) { return claim.handed_ms >= end_ms(); });
  });
  clock_.expect(delivery.copies == 0 || has_waited || times_.timed_out_ms != never || was_drained(),
                delivery.id + " is parked, although no payload was in its way");
  if (ends != 0) return;
  const bool is_park_given_up = has_met_alarm() && (plan_.takes_jobs || was_drained());
  clock_.expect(excuses_loss(clock_,
                             is_lost_with_broker(channel, tag) || is_lost_at_close(channel, tag) ||
                                 is_lost_at_timeout(channel, tag) || is_park_given_up,
                             manual::no_ack_losses) ||
                    clock_.excuses(is_lost_behind_job(channel, tag), known::claim_behind_job),
                delivery.id + " is neither handed over nor parked");
}

// Rule 23.
void Deliveries::judge_cancel(const Channel& channel) {
  size_t bytes = 0;  // of the claims that the consumer has not had before its cancel
  for (const auto& [tag, each] : channel) {
    if (each.is_claim && each.handed_ms >= times_.cancel_asked_ms) bytes += each.payload.size();
    if (each.copies != 0) {
      clock_.expect(each.is_claim && bytes > allowance_bytes, each.id + " is parked within the allowance");
      const auto is_parked = [](const auto& later) { return later.second.copies != 0; };
      return clock_.expect(std::all_of(channel.find(tag), channel.end(), is_parked),
                           "a delivery overtakes the parked " + each.id);
    }
    clock_.expect(each.handed_ms != never, each.id + " is lost at the cancel");
    clock_.expect(bytes <= allowance_bytes + under_way_bytes_max, each.id + " exceeds the allowance");
  }
}

// Only the parks of a consumer that could not be cancelled let it wait for an alarm's end.
void Deliveries::judge_close_ok() {
  if (times_.close_asked_ms == never || times_.told_ms != never || link->lost_ms != never || was_drained())
    return;
  clock_.expect(times_.close_ok_ms != never, "the consumer gets no close-ok");
  const bool is_cancelled =
      !plan_.is_feed_temporary && plan_.replies == Plan::Replies::none && times_.blocking_publish_ms == never;
  if (!is_cancelled && has_met_alarm()) return;
  uint64_t due_ms = times_.close_asked_ms;
  size_t parked_bytes = 0;
  for (const auto& [id, channel] : channels_) {
    for (const auto& [tag, each] : channel) {
      if (each.copies != 0 && !each.is_claim) parked_bytes += each.payload.size();
      // Once it has stopped waiting for the cancel, bellhop fetches a payload instead of parking its claim.
      const bool is_fetched = each.is_claim && each.arrives_ms >= times_.close_asked_ms + wait_ms;
      due_ms = std::max({due_ms, each.arrives_ms + (is_fetched ? store_.latency_ms_max : 0),
                         each.handed_ms != never ? each.handed_ms + plan_.read_ms : 0});
    }
  }
  if (times_.blocking_publish_ms != never || times_.timed_out_ms != never) due_ms += 2 * wait_ms;
  const bool is_socket_full = link->was_blocked && parked_bytes >= link->wire->capacity_bytes;
  // A second connection may have to log in.
  clock_.expect(
      times_.close_ok_ms <= due_ms + 500 + 30 * plan_.link_ms ||
          clock_.excuses(is_socket_full && times_.publish_ms != never, known::parks_taken_for_publishes),
      "the consumer waits too long for its close-ok");
}

void Deliveries::judge() {
  for (const auto& [id, channel] : channels_) {
    if (times_.cancel_asked_ms != never) judge_cancel(channel);
    for (const auto& [tag, delivery] : channel) {
      judge_wait(channel, tag);
      if (!delivery.is_job()) judge_no_ack(channel, tag);
      clock_.expect(!delivery.is_acked || delivery.is_settled ||
                        clock_.excuses(link->lost_ms != never || link->was_blocked, manual::at_least_once),
                    delivery.id + " comes again, although its handler has acknowledged it");
    }
  }
  judge_close_ok();
}

}  // namespace bellhop::test::model::ending
