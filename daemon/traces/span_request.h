// One OTLP request to the collector, and what its answer means. A collector may repeat a header's value in
// its answer, so these values are taken out of its text. Only the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "config/config.h"
#include "daemon/claims/remote/transfer.h"

namespace bellhop {

struct SpanReceipt {
  enum class Kind : uint8_t { taken, try_again, refused };
  Kind kind = Kind::taken;
  std::string problem = {};     // empty: the collector has taken all
  uint64_t rejected = 0;        // taken: spans that it has not
  uint64_t retry_after_ms = 0;  // try_again; 0: it does not say
};

// Destroying it ends the request without a call.
class SpanRequest : private Signer {
 public:
  // The loop calls `done` once, which may destroy this.
  SpanRequest(CurlLoop& loop, const config::Traces& traces, std::shared_ptr<RequestBody> body,
              std::function<void(const SpanReceipt&)> done);

 private:
  // A request without a signer would not keep its connection.
  std::vector<std::string> sign(const RemoteRequest& request) const override { return request.headers; }

  RemoteRequest request_;
  std::unique_ptr<RemoteTransfer> transfer_;
};

}  // namespace bellhop
