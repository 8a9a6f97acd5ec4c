// A bucket in a story. It may be slow, refuse uploads, or stay away. It remembers what has happened to each
// payload, so that a check can ask whether a failure has hit that very message.
#pragma once

#include "daemon/base/epoch.h"
#include "daemon/claims/memory_object.h"
#include "daemon/claims/payload_hash.h"
#include "test/unit/daemon/proxy/model_clock.h"

namespace bellhop::test::model {

// A body is its label, and then only dots.
inline std::string label_of(const std::string& body) {
  return body.substr(0, body.find('.'));
}
inline std::string padded(std::string label, size_t bytes) {
  label.resize(std::max(label.size(), bytes), '.');
  return label;
}

class Store final : public ClaimStore {
 public:
  static constexpr int64_t long_ago_ms = 1000;  // of the epoch: more than a tenth of the retention has passed

  struct Object {
    std::string payload, store;
    int64_t written_at_ms;
    enum class State : uint8_t { whole, missing, corrupt } state = State::whole;
  };
  // Of the payloads with one label.
  struct History {
    bool has_failed_upload = false, has_denied_loan = false, has_failed_read = false, is_lost = false;
    uint64_t stored_ms = UINT64_MAX, fetched_ms = UINT64_MAX;  // the first success of each
    uint64_t failed_read_ms = UINT64_MAX;                      // the first one
    std::set<uint64_t> fetches_ms;                             // all successes
  };

  explicit Store(Clock& clock) : ClaimStore("bucket", proto::KeyRule::any), clock_(clock) {}
  // A second store, for claim_check.failed_store. The first one answers the checks' questions about both.
  Store(const Store& first, std::string name)
      : ClaimStore(std::move(name), proto::KeyRule::any),
        is_exact(true),
        clock_(first.clock_),
        books_(first.books_) {}

  std::string add(const std::string& payload, int64_t written_at_ms = epoch_ms(),
                  Object::State state = Object::State::whole) {
    std::string key = "object-" + std::to_string(++books_->keys);
    books_->objects.emplace(key, Object{payload, name(), written_at_ms, state});
    return key;
  }
  Claim claim(const std::string& key) const {
    const Object& object = books_->objects.at(key);
    return {object.store, key, object.payload.size(), checksum_of(object.payload), object.written_at_ms};
  }
  // Null if this body at the broker is no claim.
  const Object* object_of(const std::string& body) const {
    const size_t key_at = body.substr(0, 20).find("object-");
    if (key_at == std::string::npos) return nullptr;
    const auto found = books_->objects.find(body.substr(key_at));
    clock_.expect(found != books_->objects.end(), "the broker has a claim without its object");
    return found != books_->objects.end() ? &found->second : nullptr;
  }
  // What a reader gets for this body at the broker.
  std::string payload_of(const std::string& body) const {
    if (body.starts_with(as_text(proto::claim_inline_prefix))) return body.substr(proto::claim_prefix_bytes);
    const Object* const object = object_of(body);
    return object != nullptr ? object->payload : body;
  }
  History& history_of(const std::string& payload) const { return books_->histories[label_of(payload)]; }
  bool has_failed_any_upload() const {
    return std::ranges::any_of(books_->histories,
                               [](const auto& each) { return each.second.has_failed_upload; });
  }
  // Somebody deletes each object that has this payload.
  void lose(const std::string& payload) {
    for (auto& [key, object] : books_->objects) {
      if (object.payload != payload) continue;
      object.state = Object::State::missing;
      history_of(payload).is_lost = true;
    }
  }
  // Whether a fetch of this payload has succeeded from `from_ms` on, and before `until_ms`.
  bool was_fetched(const std::string& payload, uint64_t from_ms, uint64_t until_ms) const {
    const std::set<uint64_t>& fetches_ms = history_of(payload).fetches_ms;
    const auto first = fetches_ms.lower_bound(from_ms);
    return first != fetches_ms.end() && *first < until_ms;
  }
  // Whether the store has withheld this payload for as long as bellhop holds a delivery.
  bool has_outlasted(const std::string& payload, uint64_t hold_ms) const {
    return history_of(payload).has_failed_read &&
           history_of(payload).failed_read_ms + hold_ms <= clock_.now_ms + 2 * latency_ms_max;
  }

  enum class Health { well, refuses, away } health = Health::well;
  uint64_t latency_ms_max = 20;
  // It has true checksums, answers a stat, and hands a large object over in pieces. The first range of seeds
  // has a simpler store.
  bool is_exact = false;
  // Of an upload, or of what a claim needs to be sent on.
  std::function<void(const std::string& payload)> on_failed_attempt = [](const std::string&) {};

 private:
  static constexpr uint32_t attempts = 3, patient_attempts = 60;
  static constexpr uint64_t retry_ms = 1000;
  static constexpr size_t whole_bytes_max = 4096;

  struct Books {
    std::map<std::string, Object> objects;
    std::map<std::string, History> histories;
    uint64_t keys = 0;
  };
  struct Put {
    std::shared_ptr<Executor> executor;
    std::string payload{};
    std::function<void(Result<Claim>)> done{};
    uint32_t failed = 0, failed_max = attempts;
  };
  struct Writer final : Upload {
    Writer(Store& owner, Put begun) : store(owner), put(std::make_shared<Put>(std::move(begun))) {}
    void outlast_outages() override { put->failed_max = patient_attempts; }
    uint32_t failed_attempts() const override { return put->failed; }
    void write(Buffer piece, std::function<void(size_t)> written) override {
      put->payload += as_text(piece);
      written(piece.size());
    }
    void finish(std::function<void(Result<Claim>)> done) override {
      put->done = std::move(done);
      store.attempt(put, store.clock_.below(store.latency_ms_max));
    }
    // Like a directory, it does not always have the bytes.
    void lend(const Lent& lent) override {
      const bool is_denied = store.clock_.below(2) == 0;
      store.history_of(put->payload).has_denied_loan |= is_denied;
      lent(is_denied ? Buffer() : Buffer(put->payload.begin(), put->payload.end()));
    }
    Store& store;
    const std::shared_ptr<Put> put;
  };
  struct Copier final : Copy {
    uint64_t progress() const override { return 0; }
    const std::shared_ptr<bool> is_wanted = std::make_shared<bool>(true);
  };

  std::string checksum_of(const std::string& payload) const {
    std::string checksum(32, '0');
    if (is_exact) {
      PayloadHash hash;
      hash.update(as_bytes(payload));
      checksum = hash.hex();
    }
    return checksum;
  }
  const Object* own_object(const std::string& key) const {
    const auto found = books_->objects.find(key);
    return found != books_->objects.end() && found->second.store == name() ? &found->second : nullptr;
  }
  bool fails_to_read(const Object* object) const {
    if (health != Health::away || object == nullptr) return health == Health::away;
    History& history = history_of(object->payload);
    history.has_failed_read = true;
    history.failed_read_ms = std::min(history.failed_read_ms, clock_.now_ms);
    return true;
  }

  void attempt(const std::shared_ptr<Put>& wanted, uint64_t after_ms) {
    const auto answer = [this, weak = std::weak_ptr(wanted)] {
      const auto put = weak.lock();
      if (put == nullptr) return;
      History& history = history_of(put->payload);
      history.has_failed_upload |= health != Health::well;
      if (health != Health::well) on_failed_attempt(put->payload);
      if (health == Health::away && ++put->failed < put->failed_max) return attempt(put, retry_ms);
      if (health != Health::well) return put->done(Error{"the bucket fails"});
      history.stored_ms = std::min(history.stored_ms, clock_.now_ms);
      put->done(Claim{name(), add(put->payload), put->payload.size(), checksum_of(put->payload)});
    };
    clock_.after(after_ms, [executor = wanted->executor, answer] { executor->post(answer); });
  }
  std::unique_ptr<Upload> begin(uint64_t, std::shared_ptr<Executor> executor) override {
    return std::make_unique<Writer>(*this, Put{std::move(executor)});
  }
  FetchResult read(const FetchRequest& request) const {
    using Kind = FetchFailure::Kind;
    if (!request.is_wanted()) return {nullptr, {Kind::unavailable, "nobody waits"}};
    const Object* const object = own_object(request.key);
    if (fails_to_read(object)) return {nullptr, {Kind::unavailable, "away"}};
    if (object == nullptr || object->state == Object::State::missing)
      return {nullptr, {Kind::missing, "gone"}};
    if (object->state == Object::State::corrupt) return {nullptr, {Kind::corrupt, "damaged"}};
    const std::string& payload = object->payload;
    const std::string checksum = checksum_of(payload);
    clock_.expect(request.expected.size_bytes.value_or(payload.size()) == payload.size() &&
                      request.expected.xxh128.value_or(checksum) == checksum,
                  "the claim of '" + label_of(payload) + "' has the headers of another payload");
    History& history = history_of(payload);
    history.fetched_ms = std::min(history.fetched_ms, clock_.now_ms);
    history.fetches_ms.insert(clock_.now_ms);
    Buffer bytes(payload.begin(), payload.end());
    if (is_exact && payload.size() > whole_bytes_max)
      return {std::make_shared<MemoryObject>(piece_of(std::move(bytes))), {}, checksum};
    return {std::make_shared<MemoryObject>(std::make_shared<const Buffer>(std::move(bytes))),
            {},
            is_exact ? checksum : ""};
  }
  void fetch_redeemable(FetchRequest request) override {
    clock_.after(clock_.below(latency_ms_max),
                 [this, request = std::move(request)]() mutable { request.answer(read(request)); });
  }
  void stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) override {
    if (!is_exact) return done({ObjectLook::Kind::missing, "so the payload is stored again"});
    clock_.after(clock_.below(latency_ms_max), [this, key, done = std::move(done)] {
      const Object* const object = own_object(key);
      if (fails_to_read(object)) {
        if (object != nullptr) on_failed_attempt(object->payload);
        return done({ObjectLook::Kind::unavailable, "away"});
      }
      if (object == nullptr || object->state == Object::State::missing) return done(ObjectLook::gone());
      done({ObjectLook::Kind::present, {}, object->payload.size(), object->written_at_ms / 1000});
    });
  }
  void remove(const std::string& key) override { books_->objects.erase(key); }
  std::unique_ptr<Copy> copy(const std::string& key, const Expected&, ClaimStore& target,
                             std::shared_ptr<Executor> executor,
                             std::function<void(CopyResult)> done) override {
    clock_.expect(is_exact, "no story of the first range has a reason to copy " + key);
    auto copier = std::make_unique<Copier>();
    const auto answer = [this, key, payload = books_->objects.at(key).payload,
                         &to = dynamic_cast<Store&>(target), wanted = std::weak_ptr(copier->is_wanted),
                         done = std::move(done)] {
      if (wanted.expired()) return;
      if (const Object* const object = own_object(key);
          object == nullptr || object->state == Object::State::missing)
        return done({{}, {FetchFailure::Kind::missing, "gone"}});
      if (health != Health::away && to.health == Health::well) return done({to.add(payload)});
      history_of(payload).has_failed_upload = true;
      on_failed_attempt(payload);
      done({{}, {FetchFailure::Kind::unavailable, "the bucket fails"}});
    };
    clock_.after(clock_.below(latency_ms_max), [executor, answer] { executor->post(answer); });
    return copier;
  }

  Clock& clock_;
  const std::shared_ptr<Books> books_ = std::make_shared<Books>();
};

}  // namespace bellhop::test::model
