// Takes messages off a queue in batches and keeps them unacknowledged, so that it can give them back in their
// order. It does not know what a return costs: commands use it through cli/inspect/queue_scan.h. For a thread
// that may wait.
//
// - Each batch is one consumer, whose prefetch is the batch's size and which is cancelled before the next
//   begins. That suits a single active consumer too.
// - A classic queue is read by the slower basic.get if it is short, has consumers, or may be auto-delete.
// - A channel buffers what exceeds 32 commands to a quorum queue, and its close drops that. A transaction
//   makes one command of all acks or nacks of a batch.
// - A channel holds only a few batches: it searches all that it holds for each ack, and a quorum queue takes
//   back the messages of more than 32 consumers in any order.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/broker/existing.h"

namespace bellhop {

// RabbitMQ 3.10 may put to a quorum queue's end what is nacked. 4.3 counts a close as a failed delivery.
enum class ReturnBy { close, nack };

// After an error, the connection or a channel is gone, and the broker takes the messages back.
class QueueReader {
 public:
  // `connection` must outlive it. `counts` are the queue's at the start.
  QueueReader(BrokerClient& connection, std::string queue, const QueueKind& kind, QueueCounts counts,
              ReturnBy by);

  // The next `count` messages, or those that are to be had. Their tags are numbered through from 1.
  Result<std::vector<Incoming>> take(size_t count);
  // Takes it off the queue for good, with the next commit().
  void acknowledge(uint64_t tag);
  Result<void> commit();

  // Lets the next batch have a channel of its own, if one is left.
  void set_next_apart();
  bool is_alone_on_its_channel(uint64_t tag) { return channel_of(tag).held == 1; }
  // Gives one message back to a quorum queue. With ReturnBy::close, it must be alone on an earlier batch's
  // channel. False: the count of ready messages did not rise.
  Result<bool> give_back_alone(uint64_t tag);
  // With ReturnBy::nack: `tag` is such a message, taken again. It will go back to its first place.
  void keep_place(uint64_t first_tag, uint64_t tag) { places_[first_tag] = tag; }
  // Gives back what was not acknowledged, waits until it is ready, and returns how many are not. Beside other
  // consumers, that number means nothing.
  Result<uint64_t> give_back_all();

 private:
  struct Channel {
    uint16_t id = 0;
    uint64_t tags_before = 0, held = 0;
    uint64_t holding_batches = 0, held_before_batch = 0;
    bool is_full = false, has_uncommitted = false, is_closed = false;
  };

  Result<void> choose_channel();
  Channel& channel_of(uint64_t tag);
  Result<std::vector<Incoming>> get(uint16_t channel, size_t count);
  Result<std::vector<Incoming>> consume(uint16_t channel, size_t count);
  Result<void> call(uint16_t channel, uint32_t method, uint32_t reply);
  Result<void> nack(uint64_t tag, bool multiple);
  Result<void> restore_places(const Channel& channel, uint64_t& ready);
  using Condition = std::function<bool(const QueueCounts&)>;
  Result<QueueCounts> give_back(const Channel& channel, std::chrono::milliseconds patience,
                                const Condition& is_done);
  Result<QueueCounts> counts();
  Result<QueueCounts> await_counts(std::chrono::milliseconds patience, const Condition& is_done);

  BrokerClient& connection_;
  const std::string queue_;
  const bool is_quorum_, consumes_;
  const QueueCounts at_start_;
  const ReturnBy return_by_;
  size_t channels_max_ = 1;
  std::vector<Channel> channels_;
  std::vector<bool> is_held_;            // by tag - 1
  std::map<uint64_t, uint64_t> places_;  // from the first tag to the current one
};

// For a user who may only read the queue, and so gets no answer from kind_of_queue(). Takes no message. A
// stream is `unknown`.
QueueType type_by_consuming(BrokerClient& connection, const std::string& queue);

// Calls `each` for at most `count` messages from `offset` on: first, last, next, or a number.
Result<void> read_stream(BrokerClient& connection, const std::string& stream, const std::string& offset,
                         uint64_t count, const std::function<void(const Incoming&)>& each);

}  // namespace bellhop
