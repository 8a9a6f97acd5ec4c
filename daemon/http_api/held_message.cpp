#include "daemon/http_api/held_message.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "proto/claim_frame.h"
#include "proto/content_header.h"
#include "proto/method.h"

namespace bellhop {

using namespace proto;

namespace {

constexpr uint32_t method_qos_ok = method::basic_qos + 1;
// Of a body that nobody takes: then the session, and the broker, wait.
constexpr size_t held_unread_bytes_max = size_t{512} * 1024;

}  // namespace

HeldMessage::HeldMessage(AmqpPool& pool, AmqpConnection& connection, std::string queue,
                         std::shared_ptr<QueueKeeper> keeper)
    : pool_(pool),
      connection_(connection),
      queue_(std::move(queue)),
      keeper_(std::move(keeper)),
      id_(connection.take_channel(*this)) {}

HeldMessage::~HeldMessage() {
  changed_ = {};  // whoever destroys it knows
  if (id_ != 0) {
    // Neither a store nor the rest of a large body is worth waiting for.
    if (state_ == State::restoring || state_ == State::store_away || state_ == State::park_blocked ||
        missing_bytes_ != 0) {
      connection_.close(true);
    } else {
      connection_.drop_channel(id_);
    }
  }
  pool_.give_back(connection_);
}

void HeldMessage::ask() {
  state_ = State::asked;
  if (connection_.is_open()) on_ready();
}

void HeldMessage::on_ready() {
  if (state_ == State::asked) put_get(connection_.out(), id_, {queue_, false});
}

void HeldMessage::return_unseen() {
  auto changed = std::exchange(changed_, {});  // the rest may come from inside resume()
  state_ = State::returning;
  nack_if_whole();
  connection_.resume();
  changed_ = std::move(changed);
}

void HeldMessage::nack_if_whole() {
  if (missing_bytes_ != 0) return;
  put_nack(connection_.out(), id_, tag_, false, true);
  change(State::settled);
}

void HeldMessage::on_frame(const Frame& frame) {
  if (frame.type == frame_method) return on_method(frame.payload);
  if (frame.type == frame_body) return on_body(frame.payload);
  header_.assign(frame.payload.begin(), frame.payload.end());
  const auto header = decode_content_header(header_);
  missing_bytes_ = header ? header.value().body_bytes : 0;
  change(missing_bytes_ == 0 ? State::held : State::arriving);
}

void HeldMessage::on_method(Bytes payload) {
  switch (method_number(payload)) {
    case method::basic_get_ok: {
      const auto got = decode_get_ok(payload);
      if (!got) break;
      tag_ = got.value().delivery_tag;  // the state changes with its header
      is_redelivered_ = got.value().redelivered;
      exchange_ = got.value().exchange;
      routing_key_ = got.value().routing_key;
      rule_ = connection_.session().take_rule(id_);
      break;
    }
    case method::basic_get_empty:
      connection_.session().take_rule(id_);  // of a message that was parked instead
      change(State::nothing);
      break;
    case method_qos_ok:
      if (state_ == State::settling) change(State::settled);
      break;
    default:
      break;
  }
}

void HeldMessage::on_progress(GetProgress progress) {
  if (progress == GetProgress::park_blocked) return change(State::park_blocked);
  change(progress == GetProgress::restoring ? State::restoring : State::store_away);
}

void HeldMessage::on_body(Bytes bytes) {
  missing_bytes_ -= std::min<uint64_t>(missing_bytes_, bytes.size());
  if (state_ == State::returning) return nack_if_whole();
  // What was read goes once it is the larger part.
  if (read_at_ * 2 >= body_.size()) {
    body_.erase(body_.begin(), body_.begin() + static_cast<ptrdiff_t>(read_at_));
    read_at_ = 0;
  }
  put(body_, bytes);
  put(first_bytes_, bytes.first(std::min(bytes.size(), claim_prefix_bytes - first_bytes_.size())));
  // Not after the last frame: no read() would resume the connection, and the settling needs it.
  if (missing_bytes_ != 0 && body_.size() - read_at_ >= held_unread_bytes_max) connection_.pause();
  change(missing_bytes_ == 0 ? State::held : State::arriving);
}

size_t HeldMessage::read(char* out, size_t bytes_max) {
  // More may come from inside resume().
  if (read_at_ == body_.size() && id_ != 0) connection_.resume();
  const size_t count = std::min(bytes_max, body_.size() - read_at_);
  if (count != 0) std::memcpy(out, body_.data() + read_at_, count);
  read_at_ += count;
  if (read_at_ == body_.size() && state_ == State::held) {
    body_ = {};
    read_at_ = 0;
  }
  return count;
}

bool HeldMessage::looks_like_claim() const {
  return framing_of(first_bytes_) == Framing::claim;
}

void HeldMessage::settle(Settle how) {
  Buffer& out = connection_.out();
  if (how == Settle::ack) {
    put_ack(out, id_, tag_, false);
  } else {
    put_reject(out, id_, tag_, how == Settle::requeue);
  }
  // An ack has no answer; what comes after it on the channel has.
  put_qos(out, id_, 1);
  state_ = State::settling;
}

std::unique_ptr<PublishChannel> HeldMessage::lend(Alarms& alarms) {
  return std::make_unique<PublishChannel>(connection_, std::exchange(id_, uint16_t{0}), alarms);
}

void HeldMessage::take_back(std::unique_ptr<PublishChannel> channel, bool is_settled) {
  id_ = channel->release(*this);
  if (is_settled) {
    state_ = State::settled;
  } else if (id_ == 0) {
    state_ = State::lost;
  }
}

void HeldMessage::on_end(const AmqpEnd& end) {
  id_ = 0;
  end_ = end;
  change(State::lost);
}

void HeldMessage::change(State state) {
  state_ = state;
  const auto changed = changed_;  // it may destroy this
  if (changed) changed();
}

}  // namespace bellhop
