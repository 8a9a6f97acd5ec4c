// What an object store shares with its uploads, fetches and objects: the dialect, the thread, the client, the
// bounds. They may outlive the store.
#pragma once

#include <memory>
#include <string>

#include "daemon/base/quota.h"
#include "daemon/claims/key_source.h"
#include "daemon/claims/keys_under_way.h"
#include "daemon/claims/remote/remote_client.h"
#include "daemon/claims/scratch_room.h"
#include "daemon/httpio/curl_loop.h"

namespace bellhop {

struct RemoteCore {
  // Takes over a loop that has no transfers. Sends nothing yet.
  static std::shared_ptr<RemoteCore> open(std::string name, std::unique_ptr<const Dialect> dialect,
                                          std::unique_ptr<CurlLoop> loop,
                                          std::shared_ptr<Authorizer> credentials,
                                          const TransferSettings& settings, Patience patience);
  // Not the loop's thread, once. Blocking. Lets undos come to their end, for at most `patience_ms`; logs the
  // keys that stay behind after that; ends the thread.
  static void close(const std::shared_ptr<RemoteCore>& core, uint64_t patience_ms);

  const std::string name;
  const std::unique_ptr<const Dialect> dialect;
  KeySource keys{};
  KeysUnderWay keys_under_way{};
  // For payloads on their way in, in memory and in scratch files, and for those on their way out in scratch
  // files.
  const std::shared_ptr<Quota> memory = std::make_shared<Quota>(upload_memory_bytes_max);
  const std::shared_ptr<Quota> upload_scratch = std::make_shared<Quota>(upload_scratch_bytes_max);
  const std::shared_ptr<Quota> fetch_scratch = std::make_shared<Quota>(uint64_t{4} << 30);
  bool has_opaque_etags = false;  // the loop's thread; a part's ETag was not its MD5, as under KMS
  std::unique_ptr<CurlLoop> loop{};
  std::unique_ptr<RemoteClient> client{};  // the loop's thread; null once the store has ended

  // Makes a call, to be started. With an `operation` the dialect checks its answer.
  std::shared_ptr<RemoteCall> call(RemoteRequest request, std::optional<Operation> operation = {}) const;
  // The same for a request that needs only a method and the object's address.
  std::shared_ptr<RemoteCall> call(const char* method, const std::string& key,
                                   std::optional<Operation> operation = {}) const {
    return call({method, dialect->object_url(key)}, operation);
  }
  // For a person: "bucket 'b' at http://host: PUT: 403 AccessDenied: ...".
  std::string problem(const std::string& what, const std::string& method) const;
  std::string problem(const RemoteAnswer& answer, const std::string& method) const {
    return problem(words_of(answer), method);
  }
};

// Any thread. Removes an object later. A failure is logged, and retention takes the orphan.
void remove_object(const std::shared_ptr<RemoteCore>& core, const std::string& key);

}  // namespace bellhop
