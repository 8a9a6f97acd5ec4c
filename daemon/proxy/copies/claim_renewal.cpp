#include "daemon/proxy/copies/claim_renewal.h"

#include <algorithm>
#include <utility>

#include "daemon/base/epoch.h"
#include "daemon/claims/payload_codec.h"
#include "daemon/proxy/context/store_order.h"

namespace bellhop {

ClaimRenewal::ClaimRenewal(std::shared_ptr<const Snapshot> snapshot, StorePlaces& places, std::string key,
                           ClaimHeaders known, std::shared_ptr<ClaimStore> target,
                           std::shared_ptr<Executor> executor, uint64_t now_ms, Done done)
    : snapshot_(std::move(snapshot)),
      places_(places),
      key_(std::move(key)),
      known_(std::move(known)),
      target_(std::move(target)),
      executor_(std::move(executor)),
      done_(std::move(done)),
      progress_at_ms_(now_ms) {}

void ClaimRenewal::start() {
  const std::shared_ptr<ClaimStore> named = snapshot_->stores->find(known_.store);
  if (!needs_store()) return send_on(named);
  stores_ = stores_to_ask(*snapshot_, known_.store);
  // An object is missing only if every store that may have it says so.
  if (stores_.empty())
    failure_ = {FetchFailure::Kind::unavailable, "claim " + key_ + ": no store is configured"};
  else if (named == nullptr && !known_.store.empty())
    failure_ = {FetchFailure::Kind::unavailable,
                "claim " + key_ + ": store '" + known_.store + "' is not configured"};
  ask();
}

uint64_t ClaimRenewal::silent_ms(uint64_t now_ms) {
  const uint64_t progress =
      stores_.size() + next_store_ + alive_->pieces + (copy_ != nullptr ? 1 + copy_->progress() : 0);
  if (std::exchange(progress_, progress) != progress) progress_at_ms_ = now_ms;
  return now_ms - progress_at_ms_;
}

void ClaimRenewal::give_up() {
  std::string why = "claim " + key_ + ": its store did not answer";
  // A copy may wait for either of its stores.
  if (copy_ == nullptr && next_store_ < stores_.size())
    why += " (store '" + stores_[next_store_]->name() + "')";
  end({}, {FetchFailure::Kind::unavailable, std::move(why)});
}

// The writer may have another name for one of the stores here. Then the shortest retention counts.
SendOn ClaimRenewal::how(const std::string& store) const {
  if (target_ != nullptr && target_->name() != store) return SendOn::copy_first;
  const bool is_configured = snapshot_->stores->find(store) != nullptr;
  std::optional<uint64_t> retention_ms;
  for (const config::Store& each : snapshot_->config->stores) {
    if (is_configured && each.name != store) continue;
    if (const auto own = each.retention_ms()) retention_ms = std::min(*own, retention_ms.value_or(*own));
  }
  return how_to_send_on(known_, retention_ms, epoch_ms());
}

// An old claim is looked at too: it may be in another store than it names.
void ClaimRenewal::ask() {
  if (next_store_ == stores_.size()) return end({}, failure_);
  stores_[next_store_]->stat(key_, executor_, [this, alive = std::weak_ptr(alive_)](const ObjectLook& look) {
    if (!alive.expired()) on_stat(look);
  });
}

void ClaimRenewal::on_stat(const ObjectLook& look) {
  const std::shared_ptr<ClaimStore>& store = stores_[next_store_];
  if (auto failure = failure_of(look, key_, store->name(), known_.expected))
    return try_next_store(std::move(*failure));
  known_.store = store->name();
  places_.note_restored({}, {});
  if (!proto::marks_of(key_).any()) known_.expected.size_bytes = look.size_bytes;
  if (known_.written_at_ms == 0) known_.written_at_ms = look.written_at_s.value_or(0) * 1000;
  if (payload != nullptr) return fetch();
  // An object of unknown age counts as old.
  if (how(store->name()) == SendOn::as_it_is) return send_on(store);
  known_.written_at_ms = epoch_ms();
  if (target_ == nullptr) target_ = store;
  copy_ = store->copy(key_, {look.size_bytes, known_.expected.xxh128}, *target_, executor_,
                      [this](CopyResult result) { on_copied(std::move(result)); });
}

void ClaimRenewal::fetch() {
  const auto fetched = [this, alive = std::weak_ptr(alive_)](FetchResult result) {
    if (alive.expired()) return;
    if (result.object == nullptr) return end({}, std::move(result.failure));
    object_ = std::move(result.object);
    object_->never_map();
    payload->reserve(payload->size() + object_->size_bytes());
    read(0);
  };
  stores_[next_store_]->fetch(key_, known_.expected, alive_, executor_, fetched);
}

void ClaimRenewal::read(uint64_t offset) {
  constexpr uint64_t piece_bytes_max = uint64_t{1} << 20;
  const uint64_t count = std::min(piece_bytes_max, object_->size_bytes() - offset);
  if (count == 0) return send_on(stores_[next_store_]);
  object_->read(offset, count, executor_, [this, offset, alive = std::weak_ptr(alive_)](Result<Piece> piece) {
    if (alive.expired()) return;
    if (!piece) return end({}, {FetchFailure::Kind::unavailable, piece.error()});
    alive_->pieces++;
    put(*payload, piece.value().bytes);
    read(offset + piece.value().bytes.size());
  });
}

void ClaimRenewal::on_copied(CopyResult result) {
  if (result.key.empty()) return end({}, std::move(result.failure));
  Claim copied = claim();
  copied.key = std::move(result.key);
  copied.store = target_->name();
  copied.place = target_->place_id();
  if (!result.xxh128.empty()) copied.xxh128 = std::move(result.xxh128);
  StoredClaim stored;
  stored.stored(target_, std::move(copied));
  end(std::move(stored));
}

void ClaimRenewal::try_next_store(FetchFailure failure) {
  if (failure.kind == FetchFailure::Kind::corrupt || failure.kind == FetchFailure::Kind::unreadable)
    return end({}, std::move(failure));
  // The first store of the order should have the payload, so a later store's outage does not replace its.
  const bool is_first_outage = failure.kind == FetchFailure::Kind::unavailable &&
                               (next_store_ == 0 || failure_.kind != FetchFailure::Kind::unavailable);
  if (failure_.reason.empty() || is_first_outage) failure_ = std::move(failure);
  next_store_++;
  ask();
}

void ClaimRenewal::send_on(const std::shared_ptr<ClaimStore>& store) {
  StoredClaim stored;
  stored.borrowed(store, claim());
  end(std::move(stored));
}

Claim ClaimRenewal::claim() const {
  return {known_.store,
          key_,
          known_.expected.size_bytes.value_or(0),
          known_.expected.xxh128.value_or(""),
          known_.written_at_ms,
          {},
          0,
          known_.place};
}

void ClaimRenewal::end(StoredClaim stored, FetchFailure failure) {
  const bool is_missing = failure.kind == FetchFailure::Kind::missing;
  if (auto why = is_missing ? place_mismatch(*snapshot_, key_, known_.store, known_.place) : std::nullopt) {
    failure.reason = std::move(*why);
    if (target_ == nullptr && places_.wait_or_park({}, {}, progress_at_ms_, progress_at_ms_) != 0)
      failure.kind = FetchFailure::Kind::unavailable;
  }
  std::exchange(done_, nullptr)(std::move(stored), std::move(failure));
}

}  // namespace bellhop
