#include "daemon/proxy/publish/size_trial.h"

#include <bit>

#include "daemon/broker/size_limit.h"
#include "daemon/log/trouble.h"
#include "daemon/proxy/context/store_order.h"
#include "daemon/proxy/second_connection.h"
#include "proto/questions.h"

namespace bellhop {

// AMQP 1.0 announces the limit. Without a broker, a body is later sent with a confirm, and refused alone.
bool SizeTrial::is_needed(uint64_t body_bytes) const {
  return !state_.is_translated && state_.has_broker && !state_.outlives_broker &&
         private_channel_ != nullptr && !is_unanswered_ &&
         !is_size_tried(body_bytes + proto::claim_prefix_bytes);
}

bool SizeTrial::holds(uint64_t body_bytes) {
  constexpr uint64_t last_wait_ms = 100, check_again_ms = 20;
  if (!is_needed(body_bytes)) return false;
  if (!asked_at_ms_) ask(std::bit_ceil(body_bytes) + proto::claim_prefix_bytes);
  const bool is_last_chance = state_.phase == EndPhase::giving_up;
  if (is_blocked_ && !is_last_chance) return true;  // the body would wait for the alarm's end too
  is_unanswered_ = host_.now_ms() - *asked_at_ms_ >= (is_last_chance ? last_wait_ms : stalled_after_ms);
  if (is_unanswered_)
    tell_trouble("size trial", "", "the broker's max_message_size is unknown: bodies fall back anyway",
                 state_.who());
  host_.wake_within(check_again_ms);
  return !is_unanswered_;
}

void SizeTrial::ask(uint64_t bytes) {
  asked_at_ms_ = host_.now_ms();
  is_blocked_ = false;
  PrivateChannel::Item question;
  question.asks = true;
  proto::put_refused_publish(question.frames, private_channel_->id(), "", "", static_cast<uint32_t>(bytes));
  proto::put_body_frames(question.frames, private_channel_->id(), Buffer(bytes),
                         state_.broker_frame_bytes_max);
  question.blocked = [this] { is_blocked_ = true; };
  question.done = [this, bytes](const PrivateChannel::Outcome& outcome) {
    asked_at_ms_.reset();
    is_unanswered_ = outcome.kind != PrivateChannel::Outcome::Kind::refused;
    if (!is_unanswered_ && !is_size_tried(bytes)) note_size_passed(bytes);
  };
  SecondConnection* const second = host_.second_connection(*private_channel_);
  second != nullptr ? second->post(std::move(question), false) : private_channel_->post(std::move(question));
}

}  // namespace bellhop
