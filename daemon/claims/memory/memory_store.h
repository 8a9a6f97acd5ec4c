// Keeps payloads in this process's memory, for tests. They are gone when the process ends, and no other
// bellhop sees them.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include "daemon/claims/key_source.h"
#include "daemon/claims/store_backend.h"

namespace bellhop {

class MemoryStore : public StoreBackend {
 public:
  // What uploads share with the store. They may outlive the store.
  struct Core {
    struct Object {
      std::shared_ptr<const Buffer> bytes;
      std::string xxh128;
      int64_t written_at_s = 0;
    };
    Object find(const std::string& key);  // without bytes if there is none
    void remove(const std::string& key);

    KeySource keys;
    std::mutex mutex;
    std::map<std::string, Object> objects;
  };

  explicit MemoryStore(std::string name, proto::KeyRule keys = proto::KeyRule::issued)
      : StoreBackend(std::move(name), keys) {}

  void remove(const std::string& key) override { core_->remove(key); }
  std::string locate(const std::string&) const override { return "memory of the bellhop that runs"; }
  size_t object_count() const;

 private:
  std::shared_ptr<BackendUpload> make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                             std::shared_ptr<Executor> executor) override;
  void fetch_verified(FetchRequest request) override;
  void stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) override;
  const std::shared_ptr<Core> core_ = std::make_shared<Core>();
};

}  // namespace bellhop
