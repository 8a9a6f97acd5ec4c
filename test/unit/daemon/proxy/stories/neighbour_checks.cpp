// The checks of the neighbour's events and news. A loss is not lawful because bellhop has counted it, or
// because the story had an incident somewhere.
#include "test/unit/daemon/proxy/stories/neighbour_record.h"

namespace bellhop::test::model {

namespace {

class NeighbourChecks {
 public:
  NeighbourChecks(Clock& clock, const Store& store, Sidecar& sidecar, const NeighbourPlan& plan,
                  NeighbourRecord& record)
      : clock_(clock),
        store_(store),
        sidecar_(sidecar),
        broker_(sidecar.broker),
        plan_(plan),
        record_(record) {}

  void judge() {
    take_messages();
    judge_events();
    judge_news();
  }

 private:
  using Life = NeighbourRecord::Life;
  using Event = NeighbourRecord::Event;
  using News = NeighbourRecord::News;

  bool loses(bool applies, std::string_view entry) { return excuses_loss(clock_, applies, entry); }
  uint64_t round_trip_ms() const { return 2 * broker_.latency_ms_max + 1; }

  void take_messages() {
    std::map<const Life*, size_t> latest;
    size_t latest_of_all = 0;
    for (const auto& [queue, message] : broker_.kept) {
      if (queue == "news.parked") record_.arrived.insert(label_of(message.body));
      if (queue != "events") continue;
      const std::string id = message.id();
      const size_t index = std::stoul(id.substr(1));
      const Event& event = record_.events.at(index);
      clock_.expect(message.body == event.body, id + " has another body");
      record_.arrived.insert(id);
      if (record_.arrived.count(id) > 1) continue;
      clock_.expect(std::exchange(latest[event.life], index) <= index,
                    id + " is overtaken on its own connection");
      const bool has_outlived_client =
          event.life->client->peer()->ended_ms >= record_.events[latest_of_all].sent_ms;
      clock_.expect(latest_of_all <= index || clock_.excuses(!plan_.has_prompt_late_publishes &&
                                                                 (message.came_late || has_outlived_client),
                                                             manual::broker_goes),
                    id + " is overtaken by the neighbour's next connection");
      latest_of_all = std::max(latest_of_all, index);
    }
    last_arrived_ = std::move(latest);
    std::erase_if(broker_.kept,
                  [](const auto& each) { return each.first == "events" || each.first == "news.parked"; });
  }

  // --- events ---

  // The ids of the events that it wrote to a closed socket.
  std::set<std::string> unwritten() const {
    std::set<std::string> ids;
    for (const Life& life : record_.lives) {
      Bytes bytes = life.client->wire->failed_writes;
      if (as_text(bytes).starts_with("AMQP")) continue;
      for (const Buffer& raw : test::split(bytes)) {
        if (const proto::Frame frame = proto::whole_frame(raw); frame.type == proto::frame_header)
          ids.emplace(proto::decode_content_header(frame.payload).value().text(proto::message_id));
      }
    }
    return ids;
  }
  // No later event of its connection has arrived, so it may have waited in bellhop until the end.
  bool is_at_tail(size_t index) const {
    const auto last = last_arrived_.find(record_.events[index].life);
    return last == last_arrived_.end() || last->second < index;
  }
  // The store has refused its payload, or a drain has not waited for the store.
  bool is_unstored(const Event& event) const {
    const Store::History& history = store_.history_of(event.body);
    return event.needs_store && history.stored_ms == UINT64_MAX &&
           (history.has_failed_upload || event.life->client->was_drained());
  }
  // Without confirms, such a body goes through the broker if it can.
  bool has_no_last_resort(const Event& event) const {
    // After any client's body has failed, an oversized one may not be offered to the store at all. The broker
    // refuses it on a direct connection too.
    const bool has_skipped_store = event.body.size() > broker_.body_bytes_max &&
                                   store_.history_of(event.body).stored_ms == UINT64_MAX &&
                                   store_.has_failed_any_upload();
    if (has_skipped_store) return true;
    return is_unstored(event) &&
           (store_.history_of(event.body).has_denied_loan || event.body.size() > broker_.body_bytes_max ||
            event.life->client->was_drained());
  }
  // The broker closes the channel for an oversized body, and discards what follows.
  bool is_refused_untried(size_t index) {
    const Life& life = *record_.events[index].life;
    bool follows_refusal = false;
    for (size_t each = life.first_event; each <= index; ++each)
      follows_refusal |= broker_.refused_for_size.contains(NeighbourRecord::id_of(each));
    return loses(follows_refusal && (plan_.lacks_second_connection || broker_.cuts_of_bellhops >= 3),
                 manual::size_trial);
  }
  // Whether a direct connection would have lost the event too, or a kill has taken it.
  bool is_lost_uncounted(size_t index, const std::set<std::string>& failed_writes) {
    const Event& event = record_.events[index];
    const Client& client = *event.life->client;
    const std::string id = NeighbourRecord::id_of(index);
    if (failed_writes.contains(id) || broker_.lost_in_transit.contains(id)) return true;
    // A slow reader may not have had the event's nack when the sidecar was killed.
    if (record_.confirms && plan_.has_backlog && is_unstored(event) && client.was_killed()) return true;
    // A session that has lost its broker stays for its late publishes.
    const bool is_killed = client.has_lost_broker()
                               ? sidecar_.killed_ms(event.sent_ms, UINT64_MAX) != UINT64_MAX
                               : client.was_killed();
    return loses(is_killed && is_at_tail(index) && has_reason_to_wait(index), manual::unconfirmed_losses) ||
           is_refused_untried(index);
  }
  // It or an earlier event of its connection needed the store, or bellhop could not write to the broker.
  bool has_reason_to_wait(size_t index) const {
    const Life& life = *record_.events[index].life;
    const Broker::Peer& peer = *life.client->peer();
    const auto first = record_.events.begin();
    return peer.was_blocked || peer.wire->is_full() || life.client->has_lost_broker() ||
           life.client->was_drained() ||
           std::any_of(first + static_cast<ptrdiff_t>(life.first_event),
                       first + static_cast<ptrdiff_t>(index) + 1,
                       [](const Event& each) { return each.needs_store; });
  }
  // It waited in bellhop when the broker went, and could not be sent late.
  bool is_late_in_vain(size_t index) {
    const Event& event = record_.events[index];
    if (!event.life->client->has_lost_broker()) return false;
    const uint64_t lost_ms = event.life->client->peer()->lost_ms;
    const bool is_cut_short =
        broker_.refused_users.contains(NeighbourRecord::user) || sidecar_.was_draining(lost_ms, UINT64_MAX);
    return loses(is_cut_short && is_at_tail(index), manual::unconfirmed_losses) ||
           loses(plan_.has_no_spare_connection && is_at_tail(index), manual::late_publishes) ||
           loses(broker_.lost_late_connections >= 3 && event.sent_ms <= event.life->ended_ms,
                 manual::late_publishes);
  }
  // Its connection has lost the broker while a payload was being fetched for its consumer.
  bool follows_loss_beside_fetch(const Event& event) const {
    const Broker::Peer& peer = *event.life->client->peer();
    return event.sent_ms >= peer.lost_ms && std::ranges::any_of(record_.news, [&](const News& each) {
             return each.peer == &peer && each.is_claim &&
                    store_.history_of(each.name).fetched_ms >= peer.lost_ms;
           });
  }
  // Its session tries an oversized body on its second connection, and an alarm has blocked that.
  bool has_blocked_size_trial(const Life& life) const {
    return plan_.has_oversized_events &&
           std::ranges::any_of(broker_.peers(), [&life](const Broker::Peer& each) {
             return each.is_bellhops() && each.was_blocked &&
                    each.name.ends_with("(" + life.client->name + ")");
           });
  }
  // For a publish without confirms. `refused` is the first such event of its connection that had no way out.
  bool may_drop(size_t index, const Event* refused) {
    const Event& event = record_.events[index];
    const Life& life = *event.life;
    const Broker::Peer& peer = *life.client->peer();
    // A channel's close goes to the broker and back before the client hears of it.
    const bool has_crossed_close = event.sent_ms + round_trip_ms() >= life.ended_ms && is_at_tail(index);
    // An alarm, an upload or a silent broker holds up the channel's close, and the client publishes on
    // meanwhile.
    const bool has_followed_refusal =
        refused != nullptr && event.sent_ms > refused->sent_ms && is_at_tail(index) &&
        (peer.was_blocked || has_blocked_size_trial(life) || event.sent_ms >= peer.ended_ms ||
         event.sent_ms + store_.latency_ms_max + round_trip_ms() >= life.ended_ms);
    return (life.channel_close_code == 404 && index > record_.misdirected) ||
           loses(peer.wire->is_full() && event.sent_ms <= peer.wire->closed_ms(),
                 manual::unconfirmed_losses) ||
           loses(has_no_last_resort(event), manual::unconfirmed_losses) ||
           loses(has_followed_refusal, manual::dropped_publishes) ||
           loses(has_crossed_close, manual::unconfirmed_publishes) || is_late_in_vain(index) ||
           loses(plan_.has_little_memory && follows_loss_beside_fetch(event), manual::unconfirmed_losses);
  }
  void judge_events() {
    const std::set<std::string> failed_writes = unwritten();
    broker_.note_unread();
    std::vector<std::string> dropped;
    std::map<const Life*, const Event*> refused;
    for (size_t index = 0; index < record_.events.size(); ++index) {
      const Event& event = record_.events[index];
      const std::string id = NeighbourRecord::id_of(index);
      const size_t count = record_.arrived.count(id);
      clock_.expect(
          count <= 1 || clock_.excuses(count <= 1 + record_.repeatable.count(id), manual::late_publishes),
          id + " is repeated");
      if (event.outcome == proto::method::basic_nack) {
        clock_.expect(count == 0 && is_unstored(event), id + " is nacked without a reason");
        continue;
      }
      if (count != 0) continue;
      clock_.expect(event.outcome == 0, id + " is confirmed and lost");
      if (has_no_last_resort(event)) refused.try_emplace(event.life, &event);
      if (is_lost_uncounted(index, failed_writes)) continue;
      const auto first_refused = refused.find(event.life);
      // With confirms, its client knows that it must send the event again.
      clock_.expect(record_.confirms ||
                        may_drop(index, first_refused != refused.end() ? first_refused->second : nullptr),
                    id + " is lost, and no incident has hit it");
      dropped.push_back(id);
    }
    for (const Life& life : record_.lives) {
      const uint16_t code = life.channel_close_code;
      clock_.expect(code == 0 || (code == 404 && record_.misdirected != SIZE_MAX) ||
                        (code == 406 && !broker_.refused_for_size.empty()) ||
                        (code == 541 && refused.contains(&life)),
                    life.client->name + " loses its channel without a reason");
    }
    if (dropped.size() <= sidecar_.dropped_publishes()) return;
    clock_.expect(false, std::to_string(dropped.size()) + " events from " + dropped.front() +
                             " on are lost, and " + std::to_string(sidecar_.dropped_publishes()) +
                             " are counted");
  }

  // --- news ---

  const Life& life_of(const News& news) const {
    return *std::ranges::find(record_.lives, news.peer->name,
                              [](const Life& each) { return each.client->name; });
  }
  // Whether it, or a claim in front of it, still waited for the store at that time.
  bool was_behind_fetch(const News& news, uint64_t at_ms, bool must_have_failed) const {
    for (const News* each = record_.news.data(); each <= &news; ++each) {
      if (each->peer != news.peer || !each->is_claim) continue;
      const Store::History& history = store_.history_of(each->name);
      if (history.fetched_ms >= at_ms && (history.has_failed_read || !must_have_failed)) return true;
    }
    return false;
  }
  bool was_behind_reader(const News& news, const Life& life) const {
    return plan_.has_backlog || life.client->wire->is_full() ||
           (life.client->has_paused && record_.paused_ms <= life.client->wire->closed_ms() &&
            news.sent_ms <= record_.resumed_ms);
  }
  // It was in transit or had a reason to wait when its connection broke, or when its sidecar was killed.
  bool was_hit(const News& news, const Life& life) const {
    constexpr uint64_t fetch_awaited_ms = 5000;  // by the close that follows the broker's loss
    const Client& client = *life.client;
    const uint64_t lost_ms = news.peer->lost_ms, killed_ms = sidecar_.killed_ms(news.sent_ms, UINT64_MAX);
    const bool is_killed =
        client.was_killed() || ((client.has_lost_broker() || life.is_closed_by_client) &&
                                killed_ms != UINT64_MAX && killed_ms <= client.wire->closed_ms());
    if (!is_killed && !client.has_lost_broker()) return false;
    const uint64_t end_ms = std::min({lost_ms, killed_ms, client.killed_ms()});
    const bool was_in_transit = news.arrives_ms >= std::min(killed_ms, client.killed_ms()) ||
                                (news.peer->was_severed && news.arrives_ms >= lost_ms);
    // Both park what the consumer has not got, which needs the broker.
    const bool was_being_parked = sidecar_.was_draining(news.sent_ms, client.wire->closed_ms()) ||
                                  (life.is_closed_by_client && life.ended_ms <= news.peer->wire->closed_ms());
    const bool has_waited_in_vain =
        client.has_lost_broker() && client.wire->closed_ms() >= lost_ms + fetch_awaited_ms;
    return was_in_transit || was_behind_reader(news, life) || was_being_parked ||
           was_behind_fetch(news, end_ms, true) || (is_killed && was_behind_fetch(news, end_ms, false)) ||
           (has_waited_in_vain && was_behind_fetch(news, lost_ms + fetch_awaited_ms, false));
  }
  // Whether it was in transit when the neighbour closed its connection.
  bool has_crossed_own_close(const News& news, const Life& life) const {
    return life.is_closed_by_client && news.arrives_ms >= life.ended_ms && !news.peer->was_blocked;
  }
  // Whether the broker sent it because an alarm kept the broker from reading a close.
  bool has_followed_blocked_close(const News& news, const Life& life) const {
    return news.peer->was_blocked && (life.client->was_drained() || life.is_closed_by_client) &&
           (plan_.has_backlog || news.sent_ms + broker_.latency_ms_max >= life.ended_ms);
  }
  // Whether it waited for a payload when its connection was to close, and an alarm kept bellhop from parking
  // it.
  bool has_met_blocked_park(const News& news, const Life& life) const {
    return news.peer->was_blocked && (life.client->was_drained() || life.is_closed_by_client) &&
           was_behind_fetch(news, life.ended_ms, false);
  }
  // Whether it waited for a slow store until its drain ran out of time, and the broker is too slow for a
  // second connection and a park in the rest of that time.
  bool has_met_late_park(const News& news, const Life& life) const {
    constexpr uint64_t park_round_trips = 7, rest_ms = 1000;
    return sidecar_.was_out_of_time(life.ended_ms) && park_round_trips * round_trip_ms() > rest_ms &&
           was_behind_fetch(news, life.ended_ms - rest_ms, false);
  }
  void judge_news() {
    uint64_t discarded = 0;
    for (const News& news : record_.news) {
      const size_t count = record_.arrived.count(news.name);
      clock_.expect(count <= 1 || clock_.excuses(count <= 1 + record_.repeatable.count(news.name),
                                                 manual::second_connection),
                    news.name + " is repeated");
      if (count != 0) continue;
      const Life& life = life_of(news);
      if (loses(was_hit(news, life) || has_crossed_own_close(news, life), manual::no_ack_losses) ||
          loses(record_.unparked.contains(news.name), manual::lost_park))
        continue;
      clock_.expect(loses(has_followed_blocked_close(news, life) || has_met_blocked_park(news, life),
                          manual::no_ack_losses) ||
                        loses(has_met_late_park(news, life), manual::late_park),
                    news.name + " is neither handed over nor parked");
      if (!life.is_closed_by_client && news.arrives_ms < news.peer->wire->closed_ms() && !plan_.has_backlog)
        discarded++;
    }
    clock_.expect(discarded <= sidecar_.lost_no_ack(), "bellhop has discarded news without counting it");
  }

  Clock& clock_;
  const Store& store_;
  Sidecar& sidecar_;
  Broker& broker_;
  const NeighbourPlan& plan_;
  NeighbourRecord& record_;
  std::map<const Life*, size_t> last_arrived_;  // the index of that event
};

}  // namespace

void judge_neighbour(Clock& clock, const Store& store, Sidecar& sidecar, const NeighbourPlan& plan,
                     NeighbourRecord& record) {
  NeighbourChecks(clock, store, sidecar, plan, record).judge();
}

}  // namespace bellhop::test::model
