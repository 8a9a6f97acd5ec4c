#include "daemon/claims/memory/memory_store.h"
#include <fmt/format.h>
#include <ctime>
#include "daemon/claims/memory_object.h"

namespace bellhop {

namespace {

// This store has no thread, so all of it runs on the session's.
class MemoryUpload : public BackendUpload {
 public:
  MemoryUpload(std::string store, std::shared_ptr<MemoryStore::Core> core,
               std::unique_ptr<PayloadEncoder> encoder, std::shared_ptr<Executor> executor)
      : BackendUpload(std::move(encoder), std::move(executor)),
        store_(std::move(store)),
        core_(std::move(core)) {}

  void write(Buffer piece, Written written) override {
    notify([size = piece.size(), written = std::move(written)] { written(size); });
    if (encoder_->encode(piece)) put(bytes_, piece);  // finish() reports a failure
  }

  void finish(Done done) override {
    const auto last = encoder_->finish();
    if (!last)
      return deliver(Error{fmt::format("store '{}': {}", store_, last.error())}, std::move(done), {});
    put(bytes_, last.value());
    const std::string name = core_->keys.next(key_prefix_) + encoder_->name_suffix();
    const Claim claim = encoder_->claim(store_, name);
    {
      const std::lock_guard lock(core_->mutex);
      core_->objects[name] = {std::make_shared<const Buffer>(std::move(bytes_)), claim.xxh128,
                              std::time(nullptr)};
    }
    deliver(claim, std::move(done), [core = core_, name] { core->remove(name); });
  }

 private:
  const std::string store_;
  const std::shared_ptr<MemoryStore::Core> core_;
  Buffer bytes_;
};

}  // namespace

MemoryStore::Core::Object MemoryStore::Core::find(const std::string& key) {
  const std::lock_guard lock(mutex);
  const auto found = objects.find(key);
  return found == objects.end() ? Object{} : found->second;
}

void MemoryStore::Core::remove(const std::string& key) {
  const std::lock_guard lock(mutex);
  objects.erase(key);
}

std::shared_ptr<BackendUpload> MemoryStore::make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                                        std::shared_ptr<Executor> executor) {
  return std::make_shared<MemoryUpload>(name(), core_, std::move(encoder), std::move(executor));
}

void MemoryStore::fetch_verified(FetchRequest request) {
  Core::Object object = core_->find(request.key);
  const std::string subject = fmt::format("claim {}: store '{}'", request.shown_key(), name());
  if (!object.bytes)
    return request.answer({nullptr,
                           {FetchFailure::Kind::missing,
                            subject + " has no such object: removed by retention, or stored elsewhere"}});
  std::string wrong = size_mismatch(request.expected, object.bytes->size());
  if (wrong.empty()) wrong = checksum_mismatch(request.expected, object.xxh128);
  if (!wrong.empty()) return request.answer({nullptr, {FetchFailure::Kind::corrupt, subject + ": " + wrong}});
  request.answer({std::make_shared<MemoryObject>(std::move(object.bytes)), {}, object.xxh128});
}

void MemoryStore::stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) {
  const Core::Object object = core_->find(key);
  if (!object.bytes) return done(ObjectLook::gone());
  done({ObjectLook::Kind::present, {}, object.bytes->size(), object.written_at_s});
}

size_t MemoryStore::object_count() const {
  const std::lock_guard lock(core_->mutex);
  return core_->objects.size();
}

}  // namespace bellhop
