// Follows each publish and each ack of a story with a spool, and makes the checks about them.
#pragma once

#include "test/unit/daemon/proxy/stories/standby/topology.h"
#include "test/unit/daemon/proxy/stories/store.h"

namespace bellhop::test::model::spooling {

class Ledger {
 public:
  using Spools = PublishRecord::Spools;
  using Outcome = PublishRecord::Outcome;
  using InSpool = PublishRecord::InSpool;
  static constexpr const char* no_exchange = "missing";
  static constexpr const char* own_field = "publish";  // each publish has its id in this header too

  Ledger(Clock& clock, Broker& broker, Store& store) : clock_(clock), broker_(broker), store_(store) {}

  ConnectionRecord& add_connection(std::string name, std::string vhost) {
    return connections_.emplace_back(ConnectionRecord{std::move(name), std::move(vhost), clock_.now_ms});
  }
  ChannelRecord& add_channel(ConnectionRecord& connection) {
    return channels_.emplace_back(ChannelRecord{&connection});
  }
  LaneRecord& add_lane(std::string vhost, bool is_for_guests) {
    return lanes_.emplace_back(LaneRecord{std::move(vhost), is_for_guests});
  }
  PublishRecord& add(PublishRecord made) {
    const std::string id = made.id;
    PublishRecord& publish = publishes_.emplace(id, std::move(made)).first->second;
    publish.channel->publishes.push_back(&publish);
    publish.number = publish.channel->publishes.size();
    publish.place = publishes_.size();
    return publish;
  }
  const std::list<ConnectionRecord>& connections() const { return connections_; }
  PublishRecord& of(const Message& message) { return publishes_.at(message.id()); }
  // The session's latest connection to a broker. Null: it has had none.
  const Broker::Peer* last_link(const ConnectionRecord& connection) const {
    const Broker::Peer* last = nullptr;
    for (const Broker::Peer& peer : broker_.peers()) last = peer.name == connection.name ? &peer : last;
    return last;
  }

  // --- the spool and the broker ---
  void on_append(PublishRecord& publish, const LaneRecord& lane) {
    expect(lane.is_for_guests ? publish.may_be_guest : publish.spools != Spools::no, publish,
           "enters a lane that is not for it");
    expect(lane.vhost == publish.channel->connection->vhost, publish, "enters another virtual host's lane");
    if (lane.is_for_guests) publish.channel->connection->guest_bytes += publish.payload.size();
    expect(!std::exchange(publish.was_appended, true), publish, "enters the spool twice");
    expect((is_always && !lane.is_for_guests) || lane.is_late || publish.begun_ms < recovered_ms, publish,
           "is spooled long after the last incident");
    const ConnectionRecord& connection = *publish.channel->connection;
    if (is_served_by_disk(connection) && clock_.now_ms > publish.whole_ms + turn_ms() &&
        !is_behind_upload(publish, never, clock_.now_ms - turn_ms())) {
      // The refusal closes the channel, and the client hears of that as of a reply.
      publish.channel->is_refused ? on_reply(connection, publish.whole_ms)
                                  : expect(false, publish, "waits on its way to the disk");
    }
    expect(!has_waited_for_dead_link(publish), publish, "waits too long for a link that drops its packets");
  }
  void on_spool_answer(PublishRecord& publish) {
    publish.spool_answered_ms = publish.channel->connection->spool_answered_ms = clock_.now_ms;
    if (publish.mode == Mode::plain && (publish.met_full_spool || publish.met_failed_flush))
      publish.channel->is_refused = publish.channel->connection->has_refused_channel = true;
  }
  // `link` is null for the forwarder.
  void on_routed(const Message& message, const std::string& queue, const Broker::Peer* link) {
    PublishRecord& publish = on_reached(message, link);
    expect(queue == publish.queue, publish, "arrives at the wrong queue");
    expect(publish.mode != Mode::transactions || publish.outcome == Outcome::committing, publish,
           "arrives without a commit");
    publish.arrivals.push_back({link, clock_.now_ms, message.body != publish.payload ? message.body : ""});
    if (publish.arrivals.size() == 1) check_order(publish);
  }
  void on_refused(const Message& message, const Broker::Peer* link) {
    PublishRecord& publish = on_reached(message, link);
    (publish.queue == Broker::crowded_queue ? publish.met_full_queue : publish.met_no_queue) = true;
    // bellhop repeats no declaration for a late publish. If it has forgotten a declaration, it confirms no
    // publish, or sets the message aside.
    const bool is_unpromised = link == nullptr && publish.channel->connection->has_long_declaration &&
                               publish.outcome != Outcome::acked;
    const bool is_expected = publish.queue == Topology::no_queue || publish.met_full_queue ||
                             (publish.queue == no_exchange && publish.was_appended) ||
                             is_kept_for_declaration(message, link);
    expect(is_expected || excuses_loss(clock_, message.came_late, manual::unconfirmed_losses) ||
               excuses_loss(clock_, is_unpromised, manual::spool_passed_by) ||
               excuses_loss(clock_, lacks_declaration(publish) && publish.outcome != Outcome::acked,
                            manual::spool_closes),
           publish, "finds no queue, although its publisher has declared one");
  }
  void on_acked(const Message& mail) {
    const auto found = acks.find(mail.id());
    if (found == acks.end())
      return clock_.expect(false, mail.id() + " is acknowledged before its worker says so");
    const PublishRecord* const result = found->second;
    if (result == nullptr) return;
    expect(result->is_safe() || has_reached_broker(*result) ||
               (result->mode == Mode::confirms && is_refused_by_spool(*result)),
           *result, "is overtaken by the ack of its input");
  }

  // --- the clients ---
  void on_confirm(PublishRecord& publish, bool is_ack) {
    clock_.note(publish.id + (is_ack ? " is confirmed" : " is nacked"));
    publish.outcome = is_ack ? Outcome::acked : Outcome::nacked;
    publish.outcome_ms = clock_.now_ms;
    if (is_always && publish.spools == Spools::yes) {
      expect(publish.spool_answered_ms != never, publish, "has an outcome that is not the spool's");
      expect(!is_served_by_disk(*publish.channel->connection) ||
                 clock_.now_ms <= publish.channel->connection->spool_answered_ms + turn_ms(),
             publish, "waits for its outcome after the spool has answered");
    }
    if (!is_ack) return expect(may_be_nacked(publish), publish, "is nacked without a reason");
    expect(publish.is_safe() || (publish.queue == Topology::no_queue && publish.met_no_queue &&
                                 publish.is_returned == publish.is_mandatory),
           publish, "is confirmed, but neither the broker nor the spool has it");
    if (publish.in_spool == InSpool::waiting) confirmed_backlog_.push_back(&publish);
  }
  // Of a request that memory can answer, or of the connection's close. It stands behind earlier publishes.
  void on_reply(const ConnectionRecord& connection, uint64_t asked_ms) {
    if (!is_served_by_disk(connection) ||
        clock_.now_ms <= std::max(asked_ms, connection.spool_answered_ms) + request_wait_ms + turn_ms())
      return;
    clock_.expect(!connection.has_refused_channel, symptom::slow_refusal);
    clock_.expect(false, connection.name + " waits too long for a reply that needs no broker");
  }
  void on_committed(PublishRecord& publish) {
    publish.outcome = Outcome::committed;
    expect(
        has_reached_broker(publish) && publish.is_returned == (publish.met_no_queue && publish.is_mandatory),
        publish, "is committed, but the broker does not have it");
  }
  void on_returned(const Message& message) {
    PublishRecord& publish = of(message);
    expect(publish.met_no_queue && publish.is_mandatory && !std::exchange(publish.is_returned, true), publish,
           "is returned without a reason");
    expect(message.body == publish.payload, publish, "is returned with another body");
  }

  void judge() {
    broker_.note_unread();
    for (const ChannelRecord& channel : channels_) {
      std::string_view closed_by;  // the excuse of a publish that has cost the channel
      for (const PublishRecord* const publish : channel.publishes) {
        check_copies(*publish);
        if (publish->mode == Mode::confirms) check_unanswered(*publish);
        if (publish->mode != Mode::plain) continue;
        if (closed_by.empty() && channel.ended_ms != never) closed_by = why_it_closes(*publish);
        if (publish->is_safe() || has_reached_broker(*publish)) continue;
        expect(excuses_loss(clock_, !closed_by.empty(), closed_by) || is_lost_with_connection(*publish) ||
                   is_lost_to_drain_in_alarm(*publish),
               *publish, "is lost");
      }
    }
    for (const ConnectionRecord& connection : connections_) check_links(connection);
  }

  bool is_always = false;  // spool.when
  bool has_drain = false;
  Outages outages;
  std::vector<uint64_t> kills_ms;
  std::vector<uint64_t> turned_away_ms;  // when the spool had no room for a guest
  std::function<bool(uint64_t)> was_drain_out_of_time;
  uint64_t recovered_ms = never;  // from then on, confirms must come from the broker
  // The mail whose ack may take effect, and the result that its worker has published before. That may be
  // null.
  std::map<std::string, const PublishRecord*> acks;

 private:
  // For the client's wire and the session's timer. A drain also rests before it closes.
  uint64_t turn_ms() const { return 10 + (has_drain ? Lifecycle::rest_ms : 0); }
  // No state of the broker may make it wait.
  bool is_served_by_disk(const ConnectionRecord& connection) const {
    return is_always && !connection.may_need_broker;
  }
  void expect(bool holds, const PublishRecord& publish, const char* otherwise) {
    if (!holds) clock_.expect(false, publish.id + " " + otherwise);
  }
  static bool has_reached_broker(const PublishRecord& publish) {
    return !publish.arrivals.empty() || publish.met_no_queue || publish.met_full_queue;
  }

  // The spool has made it mandatory, because it lacks one of its publisher's declarations.
  bool is_kept_for_declaration(const Message& message, const Broker::Peer* link) {
    const PublishRecord& publish = of(message);
    return is_always && link == nullptr && message.is_mandatory && publish.mode == Mode::confirms &&
           publish.channel->connection->has_long_declaration;
  }
  bool has_met_full_room(const PublishRecord& guest) const {
    return std::ranges::any_of(turned_away_ms, [&guest](uint64_t at_ms) { return at_ms >= guest.whole_ms; });
  }

  PublishRecord& on_reached(const Message& message, const Broker::Peer* link) {
    PublishRecord& publish = of(message);
    const auto field = proto::find_field(message.properties().header_fields(), own_field);
    // A return takes the payload out of the store.
    expect((publish.is_returned || store_.payload_of(message.body) == publish.payload) && field &&
               proto::field_string(*field) == publish.id &&
               (message.is_mandatory == publish.is_mandatory || publish.queue == Topology::step_queue ||
                message.came_late || is_kept_for_declaration(message, link)),
           publish, "has changed on its way");
    expect(!is_always || link == nullptr || publish.spools != Spools::yes, publish, "passes the spool by");
    if (link != nullptr && !link->is_late()) publish.channel->passed_count = publish.number;
    return publish;
  }
  // Of a first copy. Publishes on other routes may overtake the spool.
  void check_order(const PublishRecord& publish) {
    if (publish.spools == Spools::perhaps || publish.met_full_spool || publish.met_failed_flush) return;
    // A late publish that found no room goes to the broker, whatever the spool holds.
    if (const Broker::Peer* const link = publish.arrivals.front().link;
        link != nullptr && link->is_late() && has_met_full_room(publish))
      return;
    size_t& arrived_count = publish.channel->arrived_counts[publish.spools == Spools::yes ? 0
                                                            : publish.may_be_guest        ? 1
                                                                                          : 2];
    expect(std::exchange(arrived_count, publish.number) < publish.number, publish,
           "arrives after a later publish of its channel");
    if (publish.spools != Spools::yes) return;
    std::erase_if(confirmed_backlog_, [](const PublishRecord* each) {
      return each->in_spool != InSpool::waiting || !each->arrivals.empty();
    });
    const auto first =
        std::ranges::find(confirmed_backlog_, publish.channel->connection->vhost,
                          [](const PublishRecord* each) { return each->channel->connection->vhost; });
    expect(first == confirmed_backlog_.end() || (*first)->outcome_ms >= publish.begun_ms, publish,
           "overtakes a message that the spool had confirmed before");
  }
  void check_copies(const PublishRecord& publish) {
    const auto lost_confirms = std::ranges::count_if(
        publish.arrivals,
        [&](const PublishRecord::Arrival& each) { return has_lost_confirm(publish, each); });
    const auto copies = std::ssize(publish.arrivals);
    expect(copies <= 1 || clock_.excuses(publish.mode != Mode::transactions && copies <= 1 + lost_confirms,
                                         manual::spool_repeats),
           publish, "is repeated, although no confirm was lost");
    expect(publish.outcome != Outcome::nacked || copies == 0 ||
               clock_.excuses(lost_confirms != 0, manual::spool_in_flight) ||
               clock_.excuses(publish.met_failed_flush, manual::spool_disk) ||
               clock_.excuses(publish.channel->connection->has_long_declaration && has_lost_link(publish),
                              manual::spool_in_flight),
           publish, "arrives although it was nacked");
    expect(!publish.is_returned || !publish.was_appended, publish, "is both returned and spooled");
    for (const PublishRecord::Arrival& each : publish.arrivals)
      expect(each.claim.empty() || store_.payload_of(each.claim) == publish.payload, publish,
             "has lost its payload");
  }
  // Only with `always` may a session go on without a link that is blocked by an alarm.
  void check_links(const ConnectionRecord& connection) {
    for (const Broker::Peer& peer : broker_.peers()) {
      clock_.expect(is_always || !peer.was_blocked || peer.name != connection.name || peer.lost_ms != never ||
                        &peer == last_link(connection),
                    connection.name + " gives up a link that is only blocked");
    }
  }
  // Also without a confirm, what was in flight at a broker's loss has to move to the spool.
  void check_unanswered(const PublishRecord& publish) {
    const ChannelRecord& channel = *publish.channel;
    const ConnectionRecord& connection = *channel.connection;
    if (publish.outcome != Outcome::none || publish.spools != Spools::yes || publish.was_appended ||
        has_reached_broker(publish) || publish.may_stay_unread || publish.is_behind_request ||
        connection.was_killed || connection.was_drained || publish.whole_ms >= connection.unread_from_ms ||
        !has_lost_link(publish))
      return;
    const auto costs_channel = [](const PublishRecord* each) { return each->queue == no_exchange; };
    expect(std::ranges::any_of(channel.publishes, costs_channel) ||
               is_behind_upload(publish, never, connection.unread_from_ms) ||
               clock_.excuses(was_unread_in_alarm(publish), manual::unread_in_alarm),
           publish, "is not moved to the spool when its broker is lost");
  }
  // The link has ended before the confirm was through. bellhop itself gives a link up only in a drain or in
  // an alarm.
  bool has_lost_confirm(const PublishRecord& publish, const PublishRecord::Arrival& arrival) const {
    if (arrival.link == nullptr) return false;
    const uint64_t queue_ms = std::max<uint64_t>(6, broker_.confirm_ms_max);
    const Broker::Peer& link = *arrival.link;
    const uint64_t due_ms = arrival.at_ms + queue_ms + broker_.latency_ms_max;
    return (link.was_severed && link.lost_ms <= due_ms) ||
           ((link.was_blocked || publish.channel->connection->was_drained) &&
            link.wire->closed_ms() <= due_ms);
  }

  // bellhop has noticed the loss of a broker after the publish began.
  bool has_lost_link(const PublishRecord& publish) const {
    return std::ranges::any_of(broker_.peers(), [&publish](const Broker::Peer& peer) {
      return peer.name == publish.channel->connection->name && peer.lost_ms != never &&
             peer.wire->closed_ms() >= publish.begun_ms;
    });
  }
  // The session looks at its socket once a second, and gives the link up 3 s after the third retransmission.
  bool has_waited_for_dead_link(const PublishRecord& publish) const {
    constexpr uint64_t wait_ms_max = Wire::third_retransmission_ms + 1000 + 3000 + 1000;
    const ConnectionRecord& connection = *publish.channel->connection;
    if (connection.may_need_broker || publish.may_stay_unread) return false;
    return std::ranges::any_of(broker_.peers(), [&](const Broker::Peer& peer) {
      const uint64_t lost_ms = peer.wire->first_dropped_ms();
      return peer.name == connection.name && lost_ms != never &&
             std::max(lost_ms, publish.whole_ms) + wait_ms_max <
                 std::min(peer.wire->closed_ms(), clock_.now_ms);
    });
  }
  // It has followed the declaration of its queue, and an outage has kept that from being made.
  bool lacks_declaration(const PublishRecord& publish) const {
    return publish.is_behind_request &&
           outages.overlap(publish.begun_ms, std::min(publish.channel->ended_ms, clock_.now_ms));
  }
  bool has_waited_for_broker(const PublishRecord& publish, uint64_t until_ms) const {
    const uint64_t due_ms = publish.begun_ms + connect_timeout_ms;
    return due_ms <= until_ms && outages.overlap(due_ms, until_ms);
  }
  bool is_refused_by_spool(const PublishRecord& publish) {
    return clock_.excuses(publish.met_full_spool, manual::spool_outage) ||
           clock_.excuses(publish.met_failed_flush, manual::spool_disk);
  }
  bool may_be_nacked(const PublishRecord& publish) {
    if (publish.met_full_queue || is_refused_by_spool(publish)) return true;
    if (publish.spools == Spools::yes) return false;
    const bool has_waited = publish.begun_ms + connect_timeout_ms <= clock_.now_ms;
    return clock_.excuses(has_lost_link(publish), manual::spool_in_flight) ||
           clock_.excuses(has_waited_for_broker(publish, clock_.now_ms), manual::spool_outage) ||
           clock_.excuses(publish.spools == Spools::perhaps && has_waited, manual::spool_passed_by);
  }

  // A publish without confirms can only be refused with its channel, and with the publishes behind it. Empty:
  // this one has given no cause for that.
  std::string_view why_it_closes(const PublishRecord& publish) {
    if (publish.met_full_spool) return manual::spool_full;
    if (publish.met_failed_flush) return manual::spool_disk;
    if (publish.queue == no_exchange) return manual::unconfirmed_losses;
    if (lacks_declaration(publish) && !publish.was_appended) return manual::spool_outage;
    return {};
  }
  // It or an earlier publish of its channel has an upload that began by `from_ms`, and lasted until `to_ms`.
  bool is_behind_upload(const PublishRecord& publish, uint64_t from_ms, uint64_t to_ms) const {
    return std::ranges::any_of(publish.channel->publishes, [&](const PublishRecord* each) {
      return each->number <= publish.number && each->payload.size() > claim_threshold_bytes &&
             store_.history_of(each->payload).stored_ms >= to_ms && each->begun_ms <= from_ms;
    });
  }
  // An alarm has blocked its link, and so a large body in front of it, on any channel, was not stored while
  // that link lasted. bellhop reads nothing behind such a body.
  bool was_unread_in_alarm(const PublishRecord& publish) const {
    const ConnectionRecord* const connection = publish.channel->connection;
    const Broker::Peer* const link = last_link(*connection);
    const auto stops_reading = [&](const PublishRecord& each) {
      return each.channel->connection == connection && each.place < publish.place &&
             each.spools == Spools::no && each.payload.size() > claim_threshold_bytes &&
             store_.history_of(each.payload).stored_ms >= link->wire->closed_ms();
    };
    return link->was_blocked &&
           std::ranges::any_of(publishes_, [&](const auto& each) { return stops_reading(each.second); });
  }
  // A session that has lost its broker closes the client, and keeps its publishes until the spool has them.
  bool was_killed_while_kept(const PublishRecord& publish) const {
    return publish.was_killed_unwritten || std::ranges::any_of(kills_ms, [&](uint64_t at_ms) {
             return has_lost_link(publish) && is_behind_upload(publish, at_ms, at_ms);
           });
  }
  // Its connection has ended, and no later publish of its channel has come through.
  bool is_lost_with_connection(const PublishRecord& publish) {
    const ConnectionRecord& connection = *publish.channel->connection;
    if (connection.ended_ms == never || publish.number < publish.channel->passed_count) return false;
    if (excuses_loss(clock_, connection.was_killed || was_killed_while_kept(publish),
                     manual::unconfirmed_losses) ||
        excuses_loss(clock_, publish.whole_ms >= connection.unread_from_ms, manual::spool_closes))
      return true;
    // The job of a worker whose ack has waited too runs again.
    if (excuses_loss(clock_,
                     has_lost_link(publish) && is_behind_upload(publish, publish.channel->last_ack_ms,
                                                                last_link(connection)->wire->closed_ms()),
                     manual::unconfirmed_losses))
      return true;
    if (publish.spools == Spools::yes) return false;
    if (excuses_loss(clock_, has_lost_link(publish), manual::spool_closes)) return true;
    if (excuses_loss(clock_, connection.was_drained && publish.may_be_guest && has_met_full_room(publish),
                     manual::guests_in_drain))
      return true;
    // The spool could not take it when its session ended for another reason, and its client has been told.
    return excuses_loss(clock_,
                        connection.was_closed_by_bellhop &&
                            outages.overlap(publish.begun_ms, connection.ended_ms) &&
                            (!publish.may_be_guest || has_met_full_room(publish)),
                        manual::spool_closes);
  }
  // It has no copy, and was still in the socket of a blocked broker when a drain gave that link up.
  bool is_lost_to_drain_in_alarm(const PublishRecord& publish) {
    const ConnectionRecord& connection = *publish.channel->connection;
    const Broker::Peer* const link = last_link(connection);
    if (publish.spools != Spools::no || !connection.was_drained || link == nullptr || !link->was_blocked ||
        !broker_.lost_in_transit.contains(publish.id))
      return false;
    if (excuses_loss(clock_, was_drain_out_of_time(link->wire->closed_ms()), manual::unconfirmed_losses))
      return true;
    clock_.expect(!connection.takes_jobs, symptom::blocked_consumer_in_drain);
    return false;
  }

  Clock& clock_;
  Broker& broker_;
  Store& store_;
  std::list<LaneRecord> lanes_;
  std::list<ConnectionRecord> connections_;
  std::list<ChannelRecord> channels_;
  std::map<std::string, PublishRecord> publishes_;       // by id
  std::vector<const PublishRecord*> confirmed_backlog_;  // in the order of their confirms
};

}  // namespace bellhop::test::model::spooling
