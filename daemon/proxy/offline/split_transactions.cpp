#include "daemon/proxy/offline/split_transactions.h"

#include <utility>

#include "daemon/log/assert.h"
#include "proto/method.h"
#include "proto/questions.h"

namespace bellhop {

using namespace proto;

namespace {

using TxSplit = StandbyChannel::Split;

constexpr size_t settles_bytes_max = size_t{4} << 20;

void advance_split(StandbyChannel& channel, TxSplit from, TxSplit to) {
  BELLHOP_ASSERT(channel.broker.split == from, "a split transaction goes as split_transactions.h draws it");
  channel.broker.split = to;
}

}  // namespace

bool SplitTransactions::select(StandbyChannel& channel) {
  if (!channel.broker.is_pinned) {
    if (channel.broker.unconfirmed.empty() && channel.broker.requests.empty()) channels_.renew(channel);
    return false;
  }
  advance_split(channel, TxSplit::none, TxSplit::collecting);
  channel.tx = true;
  say_in_turn(channel, method::tx_select_ok);
  return true;
}

bool SplitTransactions::take(StandbyChannel& channel, const Frame& frame) {
  StandbyChannel::AtBroker& broker = channel.broker;
  switch (const uint32_t number = method_number(frame.payload)) {
    case method::basic_ack:
    case method::basic_nack:
    case method::basic_reject:
      put(broker.settles, frame.raw);
      if (broker.settles.size() > settles_bytes_max)
        channels_.close(channel, reply::precondition_failed,
                        "PRECONDITION_FAILED - more than 4 MiB of acknowledgements in one transaction",
                        number);
      return true;
    case method::basic_recover:
    case method::basic_recover_async:
      broker.settles.clear();  // the broker takes their deliveries back
      return false;
    case method::tx_select:
      say_in_turn(channel, method::tx_select_ok);
      return true;
    case method::tx_rollback:
      broker.settles.clear();
      channels_.close_side(channel);
      say_in_turn(channel, method::tx_rollback_ok);
      return true;
    case method::tx_commit:
      advance_split(channel, TxSplit::collecting, TxSplit::committing);
      if (broker.side_id == 0) {
        end_commit(channel);
      } else {
        say_in_turn(channel, method::tx_commit);  // an earlier method may still close the channel
      }
      return true;
    case method::confirm_select:
      channels_.close(channel, reply::precondition_failed,
                      "PRECONDITION_FAILED - cannot switch from tx to confirm mode", number);
      return true;
    default:
      return false;
  }
}

bool SplitTransactions::begin_publish(StandbyChannel& channel) {
  if (channels_.open_side(channel, is_wanted_)) return true;
  channels_.close(channel, reply::precondition_failed,
                  "PRECONDITION_FAILED - this transaction needs a second channel, and all are in use",
                  method::basic_publish);
  return false;
}

// If the broker has closed the side channel, its owner is closed for the same reason. That waits for the end
// of a body, inside which the broker takes no close-ok.
void SplitTransactions::end_publish(StandbyChannel& channel) {
  if (channel.broker.side_id == 0 || channel.broker.side_close.empty()) return;
  channels_.end_side(channel);
  const Buffer payload = std::exchange(channel.broker.side_close, {});
  const auto decoded = decode_close(payload);
  const Close reason =
      decoded ? decoded.value() : Close{reply::internal_error, "INTERNAL_ERROR - channel closed", 0, 0};
  channels_.close(channel, reason.reply_code, std::string(reason.reply_text),
                  uint32_t{reason.class_id} << 16 | reason.method_id);
}

void SplitTransactions::on_side_method(StandbyChannel& channel, Bytes payload) {
  const uint32_t number = method_number(payload);
  if (number == method::tx_commit_ok && channel.broker.split == TxSplit::committing) end_commit(channel);
  if (number != method::channel_close) return;
  put(channel.broker.side_close, payload);
  if (channel.body_bytes_left == 0) end_publish(channel);
}

void SplitTransactions::end_commit(StandbyChannel& channel) {
  advance_split(channel, TxSplit::committing, TxSplit::collecting);
  channels_.close_side(channel);
  state_.to_broker->append(std::exchange(channel.broker.settles, {}));
  say_in_turn(channel, method::tx_commit_ok);
}

// `number` is said when the broker has handled all that the channel said before.
void SplitTransactions::say_in_turn(StandbyChannel& channel, uint32_t number) {
  put_flow_active(state_.to_broker->tail(), method::channel_flow, channel.id);
  channel.broker.requests.push_back({method::channel_flow_ok, false, {}, number});
}

// A commit goes to the side channel, a reply to the relay.
void SplitTransactions::on_turn(const StandbyChannel& channel, uint32_t number) {
  if (number != method::tx_commit) return put_empty_method(state_.to_relay, number, channel.id);
  if (channel.broker.side_id != 0) put_empty_method(state_.to_broker->tail(), number, channel.broker.side_id);
}

}  // namespace bellhop
