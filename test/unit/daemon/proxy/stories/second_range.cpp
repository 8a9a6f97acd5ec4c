#include "test/unit/daemon/proxy/stories/second_range.h"

#include "daemon/pipeline/stamp.h"

namespace bellhop::test::model {

SecondRange::SecondRange(Clock& clock, Broker& broker, Store& store, Setting& setting,
                         std::set<std::string_view>& trait_names)
    : failed_store(std::make_shared<Store>(store, "vault")),
      clock_(clock),
      store_(store),
      setting_(setting),
      trait_names_(trait_names) {
  store.is_exact = broker.defers_transactions = true;
  broker.joins_acks = has_trait("the broker joins its acks", 2);
  is_watched_ = has_trait("the sidecars are watched", 3);
  if (is_watched_ && setting.has(own_login) && has_trait("runs are tracked", 1)) setting.file.track = "true";
  setting.falls_back = has_trait("inline_fallback", 4);
}

bool SecondRange::has_trait(std::string_view name, uint64_t one_in) {
  if (!clock_.one_in(one_in)) return false;
  trait_names_.insert(name);
  return true;
}

template <typename Value>
Value SecondRange::choose(std::initializer_list<std::pair<std::string_view, Value>> traits) {
  const auto& [name, value] = std::data(traits)[clock_.below(traits.size())];
  trait_names_.insert(name);
  return value;
}

// Returns the last one's number. From the number 64 on, session_waits.cpp no longer looks at each channel.
uint16_t SecondRange::choose_idle_channels(std::string_view name, uint16_t otherwise) {
  return has_trait(name, 10) ? std::array<uint16_t, 5>{30, 62, 63, 64, 100}.at(clock_.below(5)) : otherwise;
}

void SecondRange::choose_jobs(Work& work) {
  work.last_idle_channel = choose_idle_channels("idle channels: workers", 1);
  work.gets_jobs = !setting_.has(disagrees) && has_trait("workers get their jobs", 5);
  work.is_second_login_read_only = !setting_.has(own_login) && has_trait("a second login may not publish", 4);
  if (work.gets_jobs) setting_.facts |= by_get;
  if (work.is_second_login_read_only) setting_.facts |= stranger;
  if (has_trait("the jobs are claims", 2)) setting_.facts |= stored_jobs;
  setting_.rejects_unreadable = !setting_.has(stored_jobs) && has_trait("undeliverable: reject", 4);
  if (has_trait("the jobs expire", 8)) setting_.facts |= expires;
  setting_.stores_results = setting_.stores_resends = has_trait("resends need the store", 4);
  work.times_out_connections =
      setting_.has(timed) && !setting_.has(disagrees) && has_trait("on_timeout: close_connection", 3);
  if (work.times_out_connections) setting_.file.on_timeout = "close_connection";
  setting_.has_failed_store = has_trait("failed_store", 2);
  if (!setting_.has_failed_store || !has_trait("failed_store refuses", 6)) return;
  failed_store->health = Store::Health::refuses;
  clock_.after(clock_.below(4000), [this] { failed_store->health = Store::Health::well; });
}

void SecondRange::choose_clients(Work& work, NeighbourPlan& plan, bool& has_neighbour) {
  work.has_halting_notices = !work.is_transactional && has_trait("workers halt within a notice", 6);
  work.has_stale_replies =
      setting_.has(by_reply) && !setting_.has(disagrees) && has_trait("workers send stale replies", 3);
  plan.recovers = has_trait("the no_ack consumer recovers", 4);
  if (!plan.never_confirms && !plan.has_no_spare_channel && !plan.pause_ms &&
      has_trait("a no_ack consumer has a backlog", 8)) {
    has_neighbour = plan.has_backlog = true;
    if (has_trait("the no_ack consumer leaves", 2)) plan.leaves_at_ms = clock_.below(2000);
  }
  // The third range has a service, so it can do with fewer publishers, and needs no reader.
  const bool has_service = setting_.has(third_range);
  if (has_service ? clock_.one_in(3) : !clock_.one_in(3)) {
    using enum Publisher::Mode;
    using enum Publisher::Ending;
    Publisher::Plan& chosen = publisher_plan_.emplace();
    chosen.mode = choose<Publisher::Mode>({{"publisher: confirms", confirms},
                                           {"publisher: confirms", confirms},
                                           {"publisher: transactions", transactions},
                                           {"publisher: no confirms", plain}});
    chosen.ending =
        choose<std::optional<Publisher::Ending>>({{"publisher: stays", std::nullopt},
                                                  {"publisher: closes its channel", closes_channel},
                                                  {"publisher: closes its connection", closes_connection},
                                                  {"publisher: drops its socket", drops_socket},
                                                  {"publisher: lacks a permission", lacks_permission},
                                                  {"publisher: names an unknown route", names_unknown_route},
                                                  {"publisher: makes a protocol error", breaks_protocol}});
    chosen.starts_runs = has_trait("publisher: starts runs", 2);
    chosen.last_idle_channel = choose_idle_channels("idle channels: publisher", 0);
    chosen.halts = has_trait("publisher: halts within a letter", 4);
    chosen.loses_returned_payloads = has_trait("publisher: returned payloads are lost", 4);
    chosen.is_prompt = work.is_prompt && !has_neighbour;
    chosen.floods_full_queue = has_service && has_trait("publisher: floods a full queue", 1);
    chosen.is_tracked = !setting_.file.track.empty();
  }
  if (has_service || (publisher_plan_ && clock_.one_in(2))) return;
  using enum Reader::Way;
  Reader::Plan& chosen = reader_plan_.emplace();
  chosen.way = choose<Reader::Way>({{"reader: consumes", consumes},
                                    {"reader: consumes", consumes},
                                    {"reader: gets", gets},
                                    {"reader: gets without ack", gets_without_ack}});
  chosen.has_failed_store = setting_.has_failed_store;
  chosen.rejects_unreadable = setting_.rejects_unreadable;
  chosen.has_full_parked_queue = has_trait("reader: its parked queue is full", 3);
  chosen.is_prompt = work.is_prompt && !has_neighbour;
  chosen.is_transactional = chosen.way != gets_without_ack && has_trait("reader: transactions", 3);
  chosen.last_idle_channel = choose_idle_channels("idle channels: reader", 1);
}

MessageListener SecondRange::listener() {
  if (!is_watched_) return {};
  return [this](const MessageEvent& event) {
    if (publisher) publisher->on_event(event);
  };
}

// An old payload must be renewed before it is sent on. A claim without headers does not say its age.
std::string SecondRange::store_job(const std::string& job, Buffer& fields) {
  const std::string key = store_.add(job, clock_.one_in(3) ? epoch_ms() : Store::long_ago_ms);
  if (!clock_.one_in(4)) put_claim_headers(fields, store_.claim(key), true);
  return std::string(as_text(claim_of(key)));
}

void SecondRange::start(Sidecar& sidecar) {
  if (publisher_plan_) publisher.emplace(clock_, store_, sidecar, *publisher_plan_);
  if (reader_plan_) reader.emplace(clock_, store_, sidecar, *reader_plan_);
}

std::string SecondRange::what_waits() const {
  const std::string what = publisher ? publisher->what_waits() : "";
  return what.empty() && reader ? reader->what_waits() : what;
}

}  // namespace bellhop::test::model
