#include "daemon/spool/lane_sender.h"

#include <algorithm>
#include <utility>

#include "daemon/spool/forwarded_message.h"
#include "proto/content_header.h"

namespace bellhop {

namespace {

constexpr uint16_t publishing_channel = 2, asking_channel = 3;
constexpr size_t window = 256;
constexpr uint64_t window_bytes = uint64_t{4} << 20;
constexpr size_t unsent_bytes_max = 256 * 1024;
constexpr size_t held_max = 10'000;
constexpr uint64_t held_again_ms = 5000;
constexpr uint64_t idle_ms = 60'000;
constexpr uint16_t access_refused = 403, not_found = 404;

std::string message_id_of(const SpooledPublish& publish) {
  const auto header = proto::decode_content_header(publish.header);
  return header ? std::string(header.value().text(proto::message_id)) : std::string();
}

std::string text_of(const PrivateChannel::Outcome& outcome) {
  using Kind = PrivateChannel::Outcome::Kind;
  if (outcome.kind == Kind::nacked) return "the broker refused it (basic.nack)";
  return std::to_string(outcome.code) + " " + outcome.text;
}

}  // namespace

LaneSender::LaneSender(DiskSpool& spool, DiskLane& lane, const config::Spool& config, Outbox& out,
                       size_t frame_bytes_max)
    : spool_(spool),
      lane_(lane),
      config_(config),
      out_(out),
      frame_bytes_max_(frame_bytes_max),
      publishes_(publishing_channel, out),
      checks_(asking_channel, out) {}

bool LaneSender::has_room() const {
  return in_flight_ < window && in_flight_bytes_ < window_bytes && out_.pending() < unsent_bytes_max;
}

Result<uint64_t> LaneSender::pump(uint64_t now_ms) {
  now_ms_ = now_ms;
  if (begins_again_) {
    if (in_flight_ != 0) return idle_ms;
    remove_confirmed();
    next_.clear();
    read_to_id_ = 0;
    has_more_ = true;
    begins_again_ = false;
  }
  if (auto sent = send_held(now_ms); !sent) return Error{sent.error()};
  while (has_room() && held_.size() < held_max && !is_too_fast(now_ms)) {
    if (auto filled = fill_next(); !filled) return Error{filled.error()};
    if (next_.empty() && has_more_) continue;  // all of them are held
    if (next_.empty() || send(next_.front(), now_ms) == Step::waits) break;
    next_.pop_front();
  }
  return until_something_is_due(now_ms);
}

Result<void> LaneSender::fill_next() {
  if (!next_.empty() || !has_more_) return {};
  has_more_ = false;
  auto read = spool_.read_waiting(lane_, read_to_id_, window, window_bytes);
  if (!read) return Error{read.error()};
  if (read.value().empty()) return {};
  has_more_ = true;
  read_to_id_ = read.value().back().id;
  for (WaitingPublish& each : read.value()) {
    if (held_.count(each.id) == 0) next_.push_back(std::move(each));
  }
  return {};
}

// They came before all that is in next_, so they go first when they go.
Result<void> LaneSender::send_held(uint64_t now_ms) {
  for (auto at = held_.begin(); at != held_.end() && has_room();) {
    const uint64_t id = at->first;
    Held& held = at->second;
    ++at;
    if (held.is_in_flight || now_ms < held.again_ms) continue;
    auto read = spool_.read_waiting(lane_, id - 1, 1, 1);
    if (!read) return Error{read.error()};
    if (read.value().empty() || read.value()[0].id != id) {
      held_.erase(id);  // somebody dropped it
      continue;
    }
    held.is_in_flight = true;
    const Step step = send(read.value()[0], now_ms);
    if (step == Step::waits) held = {held.since_ms, now_ms + held_again_ms};
    if (step == Step::set_aside) held_.erase(id);
  }
  return {};
}

LaneSender::Step LaneSender::send(const WaitingPublish& waiting, uint64_t now_ms) {
  const auto set_aside = [&](std::string reason) {
    spool_.set_aside(lane_, waiting.id, std::move(reason));
    return Step::set_aside;
  };
  const SpooledPublish& publish = waiting.publish;
  if (waiting.age_ms > config_.max_age_ms) return set_aside("it is older than spool.max_age");
  if (!required_.are_declared()) return Step::waits;
  const ExchangeChecks::Answer& exchange = checks_.look(publish.exchange, now_ms);
  if (exchange.kind == ExchangeChecks::Answer::Kind::asking) return Step::waits;
  if (exchange.kind == ExchangeChecks::Answer::Kind::refused)
    return now_ms < exchange.refused_since_ms + tried_for_ms ? Step::waits : set_aside(exchange.why);

  PrivateChannel::Item item;
  if (!put_forwarded(item.frames, publishes_.id(), waiting, frame_bytes_max_))
    return set_aside("its content header does not fit into a frame of the broker's");
  item.exchange = publish.exchange;
  item.routing_key = publish.routing_key;
  if (publish.mandatory) item.message_id = message_id_of(publish);
  item.done = [this, id = waiting.id, bytes = waiting.bytes,
               name = publish.exchange](const PrivateChannel::Outcome& outcome) {
    --in_flight_;
    in_flight_bytes_ -= bytes;
    settled(id, name, outcome);
  };
  ++in_flight_;
  in_flight_bytes_ += waiting.bytes;
  ++paced_;
  publishes_.post(std::move(item));
  return Step::sent;
}

void LaneSender::settled(uint64_t id, const std::string& exchange, const PrivateChannel::Outcome& outcome) {
  using Kind = PrivateChannel::Outcome::Kind;
  if (outcome.kind == Kind::acked) {
    confirmed_.push_back(id);
    held_.erase(id);
    return;
  }
  const bool is_for_good = outcome.kind == Kind::refused && outcome.code != access_refused;
  if (outcome.kind == Kind::refused && outcome.code == not_found) {
    // It was deleted meanwhile: all that is meant for it waits again, in its
    // order.
    checks_.forget(exchange);
    begins_again_ = true;
    return;
  }
  const auto [held, is_new] = held_.try_emplace(id, Held{now_ms_});
  if (is_for_good || now_ms_ >= held->second.since_ms + tried_for_ms) {
    held_.erase(held);
    spool_.set_aside(lane_, id, text_of(outcome));
    return;
  }
  held->second.is_in_flight = false;
  held->second.again_ms = now_ms_ + held_again_ms;
}

bool LaneSender::on_frame(const proto::Frame& frame, uint64_t now_ms) {
  now_ms_ = now_ms;
  if (frame.channel == RequiredDeclarations::channel) return required_.on_frame(frame);
  if (frame.channel == publishes_.id()) return publishes_.on_frame(frame);
  return frame.channel != checks_.channel() || checks_.on_frame(frame);
}

void LaneSender::remove_confirmed() {
  if (!confirmed_.empty()) spool_.sent(lane_, std::exchange(confirmed_, {}));
}

// Counts anew each second, so that what was not used is not caught up with.
bool LaneSender::is_too_fast(uint64_t now_ms) {
  if (config_.drain_rate == 0) return false;
  if (now_ms >= pace_from_ms_ + 1000) {
    pace_from_ms_ = now_ms;
    paced_ = 0;
  }
  return paced_ * 1000 > (now_ms - pace_from_ms_) * config_.drain_rate;
}

uint64_t LaneSender::until_something_is_due(uint64_t now_ms) const {
  uint64_t wait_ms = idle_ms;
  for (const auto& [id, held] : held_) {
    if (!held.is_in_flight) wait_ms = std::min(wait_ms, std::max(held.again_ms, now_ms + 100) - now_ms);
  }
  if (next_.empty() && !has_more_) return wait_ms;
  if (config_.drain_rate != 0) {
    const uint64_t due_ms = pace_from_ms_ + paced_ * 1000 / config_.drain_rate + 1;
    if (due_ms > now_ms) return std::min(wait_ms, due_ms - now_ms);
  }
  return std::min(wait_ms, ExchangeChecks::again_after_ms);
}

}  // namespace bellhop
