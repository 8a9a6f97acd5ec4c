// Connects to a broker for a thread that may wait: name resolved, socket connected and, for an amqps:// URL,
// the TLS handshake done. A session's Connector does the same without waiting.
#pragma once

#include <algorithm>
#include <chrono>

#include "config/config.h"
#include "daemon/broker/connector.h"
#include "proto/result.h"

namespace bellhop {

inline constexpr int64_t poll_ms_max = 60'000;

// For one poll: 0 when the deadline is over, and at most poll_ms_max.
inline uint64_t poll_ms_until(std::chrono::steady_clock::time_point deadline) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  return static_cast<uint64_t>(std::clamp<int64_t>(left.count(), 0, poll_ms_max));
}

// Blocking. Tries each address of `url` in turn, each for at most `timeout_ms`. Gives up at once when
// `stop_fd` becomes readable; only a name lookup under way is waited for. `stop_fd` -1: nothing stops it.
// `tls` is null when `url` is no amqps:// URL. Error: why the last address failed.
Result<Connected> connect_blocking(const config::BrokerUrl& url, const std::shared_ptr<const TlsContext>& tls,
                                   int stop_fd, uint32_t timeout_ms);

}  // namespace bellhop
