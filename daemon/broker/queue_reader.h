// Takes messages off a queue one after another and keeps them unacknowledged, so that it can give them back:
// then the queue holds what it held, in its order. A stream is read from an offset, and nothing is taken off
// it. For a thread that may wait.
//
// A channel buffers acks and nacks while a quorum queue is busy, and its close drops them, with or without
// `multiple`. AMQP confirms neither. But such a queue counts each unsettled basic.get as a consumer, so the
// reader waits for that count to fall.
//
// For each ack, a channel goes through all that it holds. So a reader that removes a few messages from a long
// classic queue spreads what it takes over channels, and numbers the tags through.
#pragma once

#include <string>
#include <vector>

#include "daemon/broker/broker_client.h"

namespace bellhop {

class QueueReader {
 public:
  static constexpr size_t window_max = 256;

  // `connection` must outlive it. The queue must be there, with so many `consumers`.
  static Result<QueueReader> open(BrokerClient& connection, std::string queue, uint64_t consumers);
  // `offset`: first, last, next, or a number. At most `messages_max` come.
  static Result<QueueReader> open_stream(BrokerClient& connection, std::string stream,
                                         const std::string& offset, uint16_t messages_max);

  // The next message; nothing when none is left. An error in the broker's words: the connection or the
  // channel is gone, and everything that was taken is back in its queue.
  Result<std::optional<Incoming>> next();
  // The next `count` messages, or those that are left: asked for in one go. Not of a stream.
  Result<std::vector<Incoming>> take(size_t count);
  // A `count` for take() that keeps about 16 MiB in memory, going by the messages that came last.
  size_t window() const { return window_; }
  // Takes it off the queue for good.
  void acknowledge(uint64_t tag);
  // Gives back all that was taken and not acknowledged; nothing can be read any more. `by_nack`: how. A
  // quorum queue of RabbitMQ 3.10 without a delivery limit puts to its end what is nacked, and to its front
  // what a closed channel leaves; one of 4.3 counts the second as a delivery, and the first not.
  // False: the queue has not shown that all took effect, so acknowledged messages may be in it again.
  bool give_back_all(bool by_nack);

 private:
  QueueReader(BrokerClient& connection, std::string queue, uint64_t consumers)
      : connection_(&connection), queue_(std::move(queue)), other_consumers_(consumers) {}
  Result<void> spread();
  std::optional<uint64_t> count_consumers();
  bool await_unsettled(uint64_t count_max);

  BrokerClient* connection_;
  std::string queue_;
  uint64_t other_consumers_, taken_ = 0, acknowledged_ = 0;
  std::vector<uint64_t> taken_before_{0};  // each of its channels
  size_t window_ = 16;
  bool is_stream_ = false, spreads_ = true;
};

}  // namespace bellhop
