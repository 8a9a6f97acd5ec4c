// A store beneath the product's ObjectCopy: the folder of the local payloads, or a bucket whose uploads take
// time, fail or hang.
#pragma once

#include "daemon/claims/memory_object.h"
#include "daemon/claims/payload_hash.h"
#include "daemon/claims/store_backend.h"
#include "test/unit/daemon/proxy/model_clock.h"

namespace bellhop::test::model::forwarding {

class Bucket final : public StoreBackend {
  std::map<std::string, std::string> own_objects_;

 public:
  // `replaced`, which may be null, has the same objects.
  Bucket(Clock& clock, std::string name, std::shared_ptr<Bucket> replaced = {})
      : StoreBackend(std::move(name), proto::KeyRule::any),
        objects(replaced ? replaced->objects : own_objects_),
        clock_(clock),
        replaced_(std::move(replaced)) {}

  static std::string checksum_of(const std::string& payload) {
    PayloadHash hash;
    hash.update(as_bytes(payload));
    return hash.hex();
  }
  std::string add(std::string payload) {
    return objects.emplace(name() + "-" + std::to_string(clock_.below(UINT64_MAX)), std::move(payload))
        .first->first;
  }
  bool has(const std::string& key, const std::string& payload) const {
    return objects.contains(key) && objects.at(key) == payload;
  }
  void remove(const std::string& key) override { objects.erase(key); }
  std::string locate(const std::string& key) const override { return key; }
  std::string place_id() const override { return "0123456789ab"; }

  std::map<std::string, std::string>& objects;
  uint64_t latency_ms_max = 300, fails_one_in = 0;  // 0: none fails by chance
  uint64_t away_until_ms = 0;
  bool hangs = false;  // while it is away; otherwise uploads fail

 private:
  class Put final : public BackendUpload {
   public:
    Put(Bucket& bucket, std::unique_ptr<PayloadEncoder> encoder, std::shared_ptr<Executor> executor)
        : BackendUpload(std::move(encoder), std::move(executor)), bucket_(bucket) {}
    void write(Buffer piece, Written written) override {
      notify([size = piece.size(), written = std::move(written)] { written(size); });
      if (encoder_->encode(piece)) payload_ += as_text(piece);
    }
    void finish(Done done) override {
      Clock& clock = bucket_.clock_;
      const uint64_t away_ms = bucket_.away_until_ms - std::min(bucket_.away_until_ms, clock.now_ms);
      const bool fails = away_ms != 0 || (bucket_.fails_one_in != 0 && clock.one_in(bucket_.fails_one_in));
      clock.set_timer((bucket_.hangs ? away_ms : 0) + clock.below(bucket_.latency_ms_max),
                      [this, self = shared_from_this(), fails, done = std::move(done)] {
                        if (fails || !encoder_->finish()) return deliver(Error{"the bucket fails"}, done, {});
                        const std::string key = bucket_.add(payload_);
                        deliver(encoder_->claim(bucket_.name(), key), done,
                                [&bucket = bucket_, key] { bucket.remove(key); });
                      });
    }

   private:
    Bucket& bucket_;
    std::string payload_;
  };

  std::shared_ptr<BackendUpload> make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                             std::shared_ptr<Executor> executor) override {
    return std::make_shared<Put>(*this, std::move(encoder), std::move(executor));
  }
  void fetch_verified(FetchRequest request) override {
    const auto found = objects.find(request.key);
    if (found == objects.end()) return request.answer({nullptr, {FetchFailure::Kind::missing, "gone"}});
    const std::string& payload = found->second;
    if (request.expected.xxh128.value_or(checksum_of(payload)) != checksum_of(payload))
      return request.answer({nullptr, {FetchFailure::Kind::corrupt, "damaged"}});
    request.answer(
        {std::make_shared<MemoryObject>(std::make_shared<const Buffer>(payload.begin(), payload.end())), {}});
  }
  void stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) override {
    done(objects.contains(key) ? ObjectLook{ObjectLook::Kind::present} : ObjectLook::gone());
  }

  Clock& clock_;
  const std::shared_ptr<Bucket> replaced_;
};

}  // namespace bellhop::test::model::forwarding
