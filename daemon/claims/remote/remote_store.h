// Payloads as the objects of a service that speaks HTTP, one for each claim. All requests of a store go
// through one thread (httpio/curl_loop.h), so that all sessions share its connections.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/claims/remote/remote_core.h"
#include "daemon/claims/store_backend.h"

namespace bellhop {

// The endpoint is no part of the id, because one bucket can be reached by several.
std::string place_id_of(const RemoteCore& core);
std::string endpoint_id_of(const RemoteCore& core);

class RemoteStore : public StoreBackend {
 public:
  RemoteStore(std::shared_ptr<RemoteCore> core, proto::KeyRule keys);
  // As close(), but waits at most a second. Uploads and objects may outlive the store.
  ~RemoteStore() override;

  std::string locate(const std::string& key) const override { return core_->dialect->object_url(key); }
  std::string place_id() const override { return place_id_; }
  std::string endpoint_id() const override;
  void count_in(StoreMeter& meter) override;
  void remove(const std::string& key) override;
  void close() override;
  std::vector<std::string> uploads_under_way() const override { return core_->keys_under_way.all(); }
  bool uploads_need_scratch() const override { return true; }
  uint64_t scratch_bytes() const override {
    return core_->upload_scratch->used_bytes() + core_->fetch_scratch->used_bytes();
  }

 private:
  std::shared_ptr<BackendUpload> make_upload(std::unique_ptr<PayloadEncoder> encoder,
                                             std::shared_ptr<Executor> executor) override;
  void fetch_verified(FetchRequest request) override;
  void stat_redeemable(const std::string& key, std::function<void(ObjectLook)> done) override;
  void copy_on_server(const std::string& key, uint64_t size_bytes,
                      std::function<void(ServerCopy)> done) override;

  std::shared_ptr<RemoteCore> core_;
  std::string place_id_;
  bool is_closed_ = false;
};

}  // namespace bellhop
