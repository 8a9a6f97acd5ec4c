#include "daemon/proxy/publish/inline_fallbacks.h"

#include "config/inline_fallback.h"
#include "config/units.h"
#include "daemon/base/fixed_wait.h"
#include "daemon/broker/size_limit.h"
#include "daemon/log/trouble.h"
#include "daemon/pipeline/fill_in.h"

namespace bellhop {

namespace {

constexpr uint64_t upload_watch_ms = 250, spare_room_poll_ms = 10;
constexpr size_t spare_read_bytes = size_t{512} << 10;
// The same as SessionBase::outbox_bytes_high, so that a flush below it is followed by another pump().
constexpr size_t drained_outbox_bytes = size_t{256} << 10;

void end_upload(PublishJob& job) {
  job.upload.reset();
  job.memory.resize(0);
}

}  // namespace

void SpareBody::add(Bytes piece) {
  received_bytes += piece.size();
  if (scratch == nullptr) return put(bytes, piece);
  unwritten.grow(piece.size());
  scratch->add(piece);
  scratch->set_aside();
}

StoreMeter& InlineFallbacks::meter_of(const std::string& store) const {
  return state_.shared.meter->store(*state_.snapshot->names->stores.number(store));
}

bool InlineFallbacks::is_bypassed(const std::string& store) const {
  return meter_of(store).totals().bypassed_for_bytes.has_value();
}

// In AMQP 1.0 the sections around the body count too, with what bellhop will add to them.
bool InlineFallbacks::fits_broker(uint64_t body_bytes, size_t header_bytes) const {
  constexpr size_t stamp_bytes = 4096;
  return body_bytes + (state_.is_translated ? header_bytes + stamp_bytes : proto::claim_prefix_bytes) <=
         broker_size_limit_bytes();
}

bool InlineFallbacks::allows(const config::ClaimCheck& rule, const PublishAssembly& in,
                             proto::Framing framing) const {
  // RabbitMQ would fail to decode an AMQP 1.0 body behind an inline prefix.
  return config::falls_back(state_.config(), rule, in.body_bytes) &&
         fits_broker(in.body_bytes, in.header.view().size()) &&
         (framing == proto::Framing::raw || !has_amqp10_body(in.content));
}

void InlineFallbacks::keep_spare(const Channel& channel, const std::shared_ptr<PublishJob>& job) {
  job->spare = spares_.emplace_back(std::make_shared<SpareBody>());
  SpareBody& spare = *job->spare;
  spare.job = job;
  spare.channel = channel.id;
  spare.size_bytes = channel.in.body_bytes;
  spare.progress_at_ms = host_.now_ms();
  spare.room = QuotaShare(state_.shared.spare_bodies, spare.size_bytes);
  if (spare.room) return spare.bytes.reserve(spare.size_bytes);
  spare.scratch = std::make_unique<KeptBody>(state_.shared.spare_scratch, spare_read_bytes, executor_);
  spare.unwritten = MemoryLease(memory_, MemoryUse::publish, 0);
}

// Says why the job's spare cannot be sent, or is empty.
std::string InlineFallbacks::obstacle_of(const PublishJob& job) const {
  if (!fits_broker(job.spare->size_bytes, job.header_frame.size()))
    return "it exceeds the broker's max_message_size";
  return job.spare->scratch != nullptr ? job.spare->scratch->problem() : "";
}

bool InlineFallbacks::take_over(PublishJob& job, const std::string& reason) {
  if (job.spare == nullptr) return false;
  const std::string& store = job.store->name();
  meter_of(store).bypass(job.spare->size_bytes);
  tell_trouble(trouble_store_bypassed, store,
               "store takes no payloads: bodies up to claim_check.inline_fallback go through the broker",
               {{"store", store}, {"reason", reason}});
  if (const std::string obstacle = obstacle_of(job); !obstacle.empty()) {
    tell_trouble("no fallback", store, "a body cannot fall back", {{"store", store}, {"reason", obstacle}});
    return false;
  }
  end_upload(job);
  return true;
}

// A store is silent while it neither takes a piece of this upload nor completes any other.
void InlineFallbacks::watch_upload(PublishJob& job) {
  static const uint64_t silent_ms_max = fixed_wait_ms("silent_store", 10'000);
  if (is_bypassed(job.store->name())) {
    if (obstacle_of(job).empty()) end_upload(job);
    return;
  }
  if (const std::string silence = job.store->silence(); !silence.empty() && take_over(job, silence)) return;
  SpareBody& spare = *job.spare;
  const uint64_t progress =
      meter_of(job.store->name()).totals().uploads + spare.received_bytes - job.memory.bytes();
  const bool awaits_client = spare.received_bytes < spare.size_bytes && job.memory.bytes() == 0;
  if (std::exchange(spare.progress, progress) != progress || awaits_client)
    spare.progress_at_ms = host_.now_ms();
  if (host_.now_ms() - spare.progress_at_ms >= silent_ms_max)
    take_over(job, "no upload has made progress for " + config::show_time(silent_ms_max));
}

// Reads on in the scratch file, and returns whether the whole body is in memory.
bool InlineFallbacks::load(SpareBody& spare) {
  if (!spare.room) spare.room = QuotaShare(state_.shared.loaded_spares, 1);
  if (!spare.room) {
    host_.wake_within(spare_room_poll_ms);
    return false;
  }
  spare.bytes.reserve(spare.size_bytes);
  while (spare.bytes.size() < spare.size_bytes && !spare.scratch->is_busy())
    put(spare.bytes, spare.scratch->from(spare.bytes.size()));
  return spare.bytes.size() == spare.size_bytes;
}

// Makes a job without an upload done once it can leave at once, and returns whether it has.
bool InlineFallbacks::complete(PublishJob& job) {
  SpareBody& spare = *job.spare;
  Channel* const channel = channels_.find(spare.channel);
  if (spare.received_bytes < spare.size_bytes || channel == nullptr || channel->publishes.empty() ||
      channel->publishes.front().job.get() != &job || broker_outbox_.pending() >= drained_outbox_bytes)
    return false;
  // Hops and replies stay in memory until their confirms, which need nothing from the client.
  if (job.hop && memory_.over_budget() && (*channel->pending != 0 || !last_reply_.expired())) return false;
  if (const std::string obstacle = obstacle_of(job); !obstacle.empty()) {
    job.refused_code = proto::reply::internal_error;
    job.refused_text = "INTERNAL_ERROR - store '" + job.store->name() +
                       "': it takes no payloads, and the body cannot fall back: " + obstacle;
  } else if (load(spare)) {
    count(std::exchange(job.store, nullptr)->name());
    job.body = std::move(spare.bytes);
    job.fell_back = spare.is_handed_over = true;
    if (job.reply != nullptr) {
      job.reply->fell_back = true;
      last_reply_ = job.reply;
    }
  } else {
    return false;
  }
  job.is_done = true;
  job.end_transfer();
  return true;
}

bool InlineFallbacks::pump() {
  if (spares_.empty()) return false;
  const bool is_watch_due = host_.now_ms() >= next_watch_ms_;
  if (is_watch_due) next_watch_ms_ = host_.now_ms() + upload_watch_ms;
  bool has_completed = false;
  for (auto next = spares_.begin(); next != spares_.end();) {
    const auto each = next++;
    SpareBody& spare = **each;
    if (spare.scratch != nullptr && !spare.scratch->is_busy()) spare.unwritten.resize(0);
    const auto job = spare.job.lock();
    if (spare.is_handed_over) {
      if (job == nullptr && broker_outbox_.pending() < drained_outbox_bytes) spares_.erase(each);
    } else if (job == nullptr || job->is_done) {
      if (job != nullptr) job->spare.reset();
      spares_.erase(each);
    } else {
      if (job->upload != nullptr && is_watch_due) watch_upload(*job);
      if (job->upload == nullptr && complete(*job)) has_completed = true;
    }
  }
  if (!spares_.empty()) host_.wake_within(upload_watch_ms);
  return has_completed;
}

}  // namespace bellhop
