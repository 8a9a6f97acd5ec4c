// HttpMeter: what the HTTP door counts. The door's thread writes, others read.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "daemon/metrics/counter.h"
#include "daemon/metrics/refusals.h"

namespace bellhop {

// What a request is about. other: nothing that there is, or bellhop refused it before it looked.
enum class HttpOperation : uint8_t {
  publish,
  receive,
  ack,
  nack,
  reject,
  next,
  park,
  retry,
  fail,
  extend,
  look,
  other
};
inline constexpr std::array<const char*, 12> http_operation_names{"publish", "receive", "ack",  "nack",
                                                                  "reject",  "next",    "park", "retry",
                                                                  "fail",    "extend",  "look", "other"};

class HttpMeter {
 public:
  // 499, as proxies say it: the client went before it had its answer.
  static constexpr unsigned client_gone = 499;
  static constexpr std::array<unsigned, 18> codes{200, 202, 204,         400, 401, 403, 404, 405, 409,
                                                  410, 413, client_gone, 501, 502, 503, 504, 507, 0};

  void answered(HttpOperation operation, unsigned code) {
    const auto at = std::find(codes.begin(), codes.end() - 1, code) - codes.begin();
    requests_[static_cast<size_t>(operation)][static_cast<size_t>(at)].add();
  }
  // Calls see(operation, code, how often) for what there was. A code that is not among `codes` is "other".
  template <typename See>
  void each_request(See see) const {
    for (size_t operation = 0; operation < requests_.size(); ++operation) {
      for (size_t code = 0; code < codes.size(); ++code) {
        const uint64_t count = requests_[operation][code].value();
        if (count != 0)
          see(http_operation_names[operation], codes[code] == 0 ? "other" : std::to_string(codes[code]),
              count);
      }
    }
  }

  Counter connections, leases, receives_waiting;  // now
  Refusals refused_receives{"connections"};       // because all leases were taken

 private:
  std::array<std::array<Counter, codes.size()>, http_operation_names.size()> requests_;
};

}  // namespace bellhop
