#include "daemon/app/spool_side.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "config/always_spooled.h"
#include "daemon/app/spool_claims.h"
#include "daemon/app/spool_requests.h"
#include "daemon/log/log_line.h"
#include "daemon/os/random_bytes.h"
#include "daemon/pipeline/run_events.h"
#include "daemon/runs/event_sender.h"
#include "daemon/spool/disk/spool_disk.h"
#include "daemon/traces/span_sender.h"
#include "daemon/uploads/local_store.h"
#include "daemon/uploads/uploader.h"
#include "proto/uuid.h"

namespace bellhop {

namespace {

constexpr size_t requests_max = 8;
constexpr uint64_t keep_claims_every_ms = 3'600'000;   // a retention has a day to spare
constexpr std::chrono::seconds first_renewal_wait{5};  // a store that hangs must not stop forwarding

// A spooled start counts from when its publisher sent it, and is recorded when the broker has it.
std::function<void()> start_recorder(const CurrentSnapshot& current, EventSender& events, SpanSender& spans,
                                     const std::string& vhost, const WaitingPublish& waiting) {
  const auto snapshot = current.get();
  const SpooledPublish& publish = waiting.publish;
  auto start = run_start_of(*snapshot->routing, publish.exchange, publish.routing_key, publish.header);
  if (!start) return {};
  start->time_ms = static_cast<int64_t>(waiting.accepted_ms);
  start->delay_ms = waiting.age_ms;
  start->service = snapshot->config->service;
  add_endpoints(*start, *snapshot->stores);
  spans.sample(*start);
  return [&events, &spans, vhost, event = std::move(*start)] {
    events.send(vhost, event);
    spans.add(event);
  };
}

// The id is kept in the spool, so it stays the same when the pod's name or address changes.
std::string id_of_spool(Spool& spool) {
  if (const auto known = spool.fact("id")) return {known->begin(), known->end()};
  std::string id(proto::view(proto::UuidGenerator(random_bytes).next()));
  spool.note_fact("id", Buffer(id.begin(), id.end()));
  return id;
}

}  // namespace

SpoolSide::SpoolSide() = default;

SpoolSide::~SpoolSide() {
  is_ending_ = true;
}

std::shared_ptr<ClaimStore> SpoolSide::local_payloads() const {
  return local_payloads_;
}

Result<void> SpoolSide::open(const config::Config& config) {
  if (!config.spool) return {};
  auto opened = DiskSpool::open(*config.spool);
  if (!opened) return Error{opened.error()};
  spool_ = std::move(opened.value());
  spool_->remove_orphans();
  local_payloads_ = make_local_store(spool_->payloads().path());
  use(config);
  return {};
}

void SpoolSide::begin_forwarding(CurrentSnapshot& current, const CurrentControl& control, EventSender& events,
                                 SpanSender& spans) {
  if (spool_ == nullptr) return;
  // A forwarded message leaves the spool, and then nobody renews its payload.
  const std::shared_future<void> renewed = renew_claims(current.get()->config);
  const auto give_up = std::chrono::steady_clock::now() + first_renewal_wait;
  forwarders_ = std::make_unique<Forwarders>(
      *spool_, spool_->broker_memory(), [&current, &control, &events, &spans, renewed, give_up] {
        if (renewed.valid()) renewed.wait_until(give_up);
        const auto snapshot = current.get();
        BrokerAccess access{snapshot->config, snapshot->tls, control};
        if (snapshot->config->tracks_runs())
          access.watcher =
              std::bind_front(start_recorder, std::cref(current), std::ref(events), std::ref(spans));
        return access;
      });
  uploader_ = std::make_unique<Uploader>(*spool_, *local_payloads_, spool_->payloads().path(), current);
}

void SpoolSide::use(const config::Config& config) {
  if (spool_ == nullptr || !config.spool) return;
  spool_->set_bytes_max(config.spool->max_bytes);
  spool_->set_always(config.spool->is_always);
  if (!config.spool->is_always) return;
  if (const auto made = spool_->payloads().make(); !made)
    log_error("large publishes of spooling routes are refused until a reload", {{"reason", made.error()}});
}

void SpoolSide::housekeeping(std::shared_ptr<const config::Config> config) {
  if (spool_ != nullptr && spool_->now_ms() >= keep_claims_at_ms_) renew_claims(std::move(config));
}

std::future<void> SpoolSide::renew_claims(std::shared_ptr<const config::Config> config) {
  if (spool_->state().bytes == 0) return {};
  std::promise<void> done;
  auto renewed = done.get_future();
  keep_claims_at_ms_ = UINT64_MAX;
  threads_.run(nullptr, Work::upkeep, [this, done = std::move(done), config = std::move(config)]() mutable {
    keep_claims_alive(*spool_, *config, is_ending_);
    keep_claims_at_ms_ = spool_->now_ms() + keep_claims_every_ms;
    done.set_value();
  });
  return renewed;
}

RenewPayloads SpoolSide::renewer() const {
  if (spool_ == nullptr) return {};
  return [spool = spool_](const std::string& name, const TouchPayload& touch, const std::atomic<bool>& stop) {
    return renew_payloads(*spool, name, touch, stop);
  };
}

void SpoolSide::show_in(AdminSources& sources) {
  if (spool_ == nullptr) return;
  sources.spool = [this] { return spool_->state(); };
  sources.spool_room = [this, watch = std::make_shared<DiskWatch>()](const SpoolState& state,
                                                                     const config::Config& config) {
    SpoolRoom room{state.bytes_max - std::min(state.bytes, state.bytes_max)};
    const auto disk = watch->space_of("spool", [path = spool_->path()] { return read_spool_disk(path); });
    if (!disk) return room;
    room.bytes = std::min(room.bytes, spool_disk_room_bytes(*disk, spool_->reusable_bytes()));
    room.refuses_payloads =
        config::has_local_payloads(config) && disk->free_bytes <= spool_payloads_free_bytes_min;
    return room;
  };
  sources.spool_id = id_of_spool(*spool_);
  sources.ask_spool = [this](std::string request) { return ask(std::move(request)); };
}

std::future<std::string> SpoolSide::ask(std::string request) {
  if (is_ending_ || requests_ >= requests_max) return {};
  ++requests_;
  std::promise<std::string> promise;
  auto answer = promise.get_future();
  threads_.run(nullptr, Work::read,
               [this, promise = std::move(promise), request = std::move(request)]() mutable {
                 promise.set_value(answer_encoded(*spool_, request));
                 --requests_;
               });
  return answer;
}

void SpoolSide::finish(uint64_t ms_max) {
  if (forwarders_ == nullptr) return;
  // The last uploads leave their messages a moment to be forwarded.
  constexpr uint64_t last_forwarding_ms = 1000;
  const auto give_up = std::chrono::steady_clock::now() + std::chrono::milliseconds(ms_max);
  uploader_->finish(std::chrono::milliseconds(ms_max - std::min(ms_max / 2, last_forwarding_ms)));
  uploader_.reset();
  forwarders_->finish(
      std::chrono::ceil<std::chrono::milliseconds>(give_up - std::chrono::steady_clock::now()));
  // Here, where drain_timeout still ends the process if a disk or a name lookup stands still.
  is_ending_ = true;
  forwarders_.reset();
  threads_.stop();
  local_payloads_->close();
  spool_->settle();
  if (const SpoolState state = spool_->state(); state.waiting != 0)
    log_warn("messages stay in the spool until the next start", {{"waiting", state.waiting}});
}

}  // namespace bellhop
