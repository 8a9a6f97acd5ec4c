// StreamLink: the methods that a reader of the stream bellhop.runs sends to a broker, and what comes back
// (stream_reader.h). For a thread that may wait.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "config/config.h"
#include "daemon/broker/existing.h"
#include "daemon/broker/incoming.h"
#include "proto/result.h"

namespace bellhop {

struct StreamStart {
  enum class Kind { offset, time, last_chunk };
  Kind kind = Kind::offset;  // an offset that has expired stands for the first that is left
  uint64_t value = 0;        // the offset, or seconds since 1970 by the broker's clock
};

class StreamLink {
 public:
  static constexpr uint16_t channel = 2;

  virtual ~StreamLink() = default;

  // They go out with next(). The broker replies to each but ack().
  virtual void open_channel() = 0;
  virtual void qos(uint16_t prefetch) = 0;
  virtual void consume(StreamStart start) = 0;
  virtual void ack(uint64_t tag) = 0;  // and all before it
  virtual void close_channel() = 0;
  // As BrokerClient::next_incoming().
  virtual Result<std::optional<Incoming>> next(uint32_t timeout_ms) = 0;

  // As counts_of_queue(). Precondition: the channel is closed.
  virtual Result<std::optional<QueueCounts>> counts_of(const std::string& queue) = 0;
  virtual std::string vhost() const = 0;
  // Ends a connection that is sound, in order.
  virtual void log_out() = 0;
};

// As log_in_to_broker().
Result<std::unique_ptr<StreamLink>> open_stream_link(const config::Broker& broker, const std::string& vhost);

}  // namespace bellhop
