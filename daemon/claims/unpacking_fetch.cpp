#include "daemon/claims/unpacking_fetch.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <utility>

#include "daemon/base/strand.h"
#include "daemon/claims/memory_object.h"
#include "daemon/claims/object_unpacker.h"
#include "daemon/claims/unpacked_object.h"

namespace bellhop {

namespace {

// From here on the object's size is worth a request: with it a driver can fetch ranges side by side.
constexpr uint64_t stat_from_bytes = uint64_t{4} << 20;

// The session's thread up to unpack(), then the strand.
class UnpackingFetch : public std::enable_shared_from_this<UnpackingFetch> {
 public:
  UnpackingFetch(StoreBackend& store, UnpackingPools pools, std::shared_ptr<const Transforms> transforms,
                 FetchRequest request)
      : store_(store),
        pools_(std::move(pools)),
        request_(std::move(request)),
        subject_(fmt::format("claim {}: store '{}'", request_.key, store.name())),
        source_{nullptr, strand_for(pools_.general, Work::verify), std::move(transforms),
                proto::marks_of(request_.key), request_.expected.size_bytes} {}

  void start() {
    if (!lacks_identity() && request_.expected.size_bytes.value_or(0) < stat_from_bytes)
      return fetch({std::nullopt, request_.expected.xxh128});
    store_.stat(request_.key, request_.executor,
                [self = shared_from_this()](const ObjectLook& look) { self->on_stat(look); });
  }

 private:
  std::shared_ptr<Strand> strand_for(const std::shared_ptr<ThreadPool>& pool, Work work) const {
    return std::make_shared<Strand>(pool, request_.executor.get(), work);
  }

  bool lacks_identity() const {
    const Transforms& transforms = *source_.transforms;
    return source_.marks.is_encrypted &&
           (transforms.identities.empty() || transforms.unopened.contains(request_.key));
  }

  // The store may be gone once nobody waits.
  bool ends_unwanted() {
    if (request_.is_wanted()) return false;
    fail(FetchFailure::Kind::unavailable, "nobody waits for it any more");
    return true;
  }

  void on_stat(const ObjectLook& look) {
    if (ends_unwanted()) return;
    if (auto failure = failure_of(look, request_.key, store_.name(), {}))
      return request_.answer({nullptr, std::move(*failure)});
    if (!lacks_identity()) return fetch({look.size_bytes, request_.expected.xxh128});
    fail(FetchFailure::Kind::no_identity,
         source_.transforms->identities.empty()
             ? "the object is encrypted, and no identity opens it: the store has no encrypt.identities"
             : "the object is encrypted for another key: no identity opens it");
  }

  void fetch(Expected stored) {
    const bool is_compared = stored.size_bytes || stored.xxh128;
    store_.fetch_stored({proto::object_name(request_.key), std::move(stored), request_.wanted,
                         request_.executor,
                         [self = shared_from_this(), is_compared](FetchResult result) {
                           self->on_fetched(std::move(result), is_compared);
                         },
                         !is_second_try_, request_.key});
  }

  void on_fetched(FetchResult result, bool was_compared) {
    if (ends_unwanted()) return;
    if (result.object != nullptr) return await_memory(std::move(result));
    if (was_compared && result.failure.kind == FetchFailure::Kind::corrupt) return fetch({});
    request_.answer(std::move(result));
  }

  void await_memory(FetchResult fetched) {
    stored_xxh128_ = std::move(fetched.xxh128);
    source_.object = std::move(fetched.object);
    source_.object->never_map();
    const auto waiter = request_.wanted.lock();
    hashes_payload_ = waiter != nullptr && waiter->wants_payload_xxh128;
    if (waiter == nullptr || !waiter->offers_memory) return unpack(nullptr);
    waiter->pieces++;
    waiter->unpack = [self = shared_from_this()](std::shared_ptr<uint8_t> memory) {
      self->unpack(std::move(memory));
    };
  }

  void unpack(std::shared_ptr<uint8_t> memory) {
    lent_ = std::move(memory);
    is_kept_ = lent_ == nullptr && source_.payload_bytes.value_or(0) <= kept_payload_bytes_max;
    const auto self = shared_from_this();
    const auto all = std::make_shared<ObjectUnpacker::Request>();
    all->take = [self](Bytes bytes) { return self->take(bytes); };
    all->done = [self](std::optional<UnpackFailure> failure) { self->on_unpacked(std::move(failure)); };
    if (stored_xxh128_.empty()) all->stored_hash = &stored_hash_;
    if (lent_ != nullptr) all->into = {lent_.get(), static_cast<size_t>(*source_.payload_bytes)};
    // Decrypting it takes only milliseconds. In one turn, the first payload to come is the first to be ready.
    all->in_one_turn = lent_ != nullptr && !source_.marks.is_compressed;
    if (all->in_one_turn) source_.strand = strand_for(pools_.decrypting, Work::verify);
    source_.strand->post([self, all] {
      if (self->is_kept_) self->kept_.reserve(static_cast<size_t>(self->source_.payload_bytes.value_or(0)));
      const auto unpacker = std::make_shared<ObjectUnpacker>(self->source_);
      if (!self->is_kept_ && self->lent_ == nullptr && !self->hashes_payload_) unpacker->only_verify();
      unpacker->run(all);
    });
  }

  bool take(Bytes bytes) {
    const auto waiter = request_.wanted.lock();
    if (waiter == nullptr) return false;
    waiter->pieces++;
    if (hashes_payload_) payload_hash_.update(bytes);
    payload_bytes_ += bytes.size();
    is_kept_ = is_kept_ && payload_bytes_ <= kept_payload_bytes_max;
    if (is_kept_) put(kept_, bytes);
    return true;
  }

  void on_unpacked(std::optional<UnpackFailure> failure) {
    using Kind = FetchFailure::Kind;
    if (failure && failure->source == UnpackFailure::Source::driver)
      return answer_failure({failure->kind, failure->reason});
    if (failure && failure->kind == Kind::unavailable) return fail(Kind::unavailable, failure->reason);
    if (stored_xxh128_.empty()) {
      if (failure) return try_again();
      stored_xxh128_ = stored_hash_.hex();
    }
    if (const std::string wrong = checksum_mismatch(request_.expected, stored_xxh128_); !wrong.empty()) {
      if (!failure) return fail(Kind::corrupt, wrong);
      // A changed stanza looks like somebody else's.
      const char* const doubt = failure->kind == Kind::no_identity ? ", or its age header was changed" : "";
      return fail(Kind::corrupt, fmt::format("{}{} ({})", failure->reason, doubt, wrong));
    }
    if (failure && failure->kind == Kind::no_identity) source_.transforms->unopened.add(request_.key);
    if (failure) return fail(failure->kind, failure->reason);
    source_.payload_bytes = payload_bytes_;
    FetchResult result{nullptr, {}, stored_xxh128_, hashes_payload_ ? payload_hash_.hex() : std::string()};
    source_.strand =
        strand_for(pools_.general, Work::read);  // a delivery that has begun does not queue behind later ones
    if (is_kept_)
      result.object = std::make_shared<MemoryObject>(std::make_shared<const Buffer>(std::move(kept_)));
    else if (lent_ != nullptr)
      result.object = std::make_shared<MemoryObject>(
          Piece{{lent_.get(), static_cast<size_t>(payload_bytes_)}, std::move(lent_)});
    else
      result.object = std::make_shared<UnpackedObject>(source_, subject_);
    request_.answer(std::move(result));
  }

  // Only the checksum of the whole object tells what a failure means, so the driver has to compute it.
  void try_again() {
    lent_.reset();
    const auto again =
        std::make_shared<UnpackingFetch>(store_, pools_, source_.transforms, std::move(request_));
    again->is_second_try_ = true;
    again->request_.executor->post([again] {
      if (!again->ends_unwanted()) again->fetch({});
    });
  }

  void fail(FetchFailure::Kind kind, const std::string& why) {
    answer_failure({kind, subject_ + ": " + why});
  }

  void answer_failure(FetchFailure failure) {
    lent_.reset();  // free for the next fetch when the caller hears of this
    request_.answer({nullptr, std::move(failure)});
  }

  StoreBackend& store_;
  const UnpackingPools pools_;
  FetchRequest request_;
  const std::string subject_;
  ObjectUnpacker::Source source_;
  std::string stored_xxh128_;  // empty while it is left to `stored_hash_`
  PayloadHash stored_hash_, payload_hash_;
  uint64_t payload_bytes_ = 0;
  bool is_kept_ = false, hashes_payload_ = false, is_second_try_ = false;
  Buffer kept_;
  std::shared_ptr<uint8_t> lent_;  // the caller's memory, for a payload too large for `kept_`
};

}  // namespace

void fetch_and_unpack(StoreBackend& store, UnpackingPools pools, std::shared_ptr<const Transforms> transforms,
                      FetchRequest request) {
  std::make_shared<UnpackingFetch>(store, std::move(pools), std::move(transforms), std::move(request))
      ->start();
}

}  // namespace bellhop
