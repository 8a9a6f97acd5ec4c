#include "daemon/proxy/closing/closing.h"

#include <utility>

#include "daemon/base/fixed_wait.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/log/log_line.h"
#include "daemon/log/trouble.h"
#include "daemon/proxy/channel/pending_starts.h"
#include "proto/method.h"
#include "proto/reply_codes.h"

namespace bellhop {

using namespace proto;
using State = ChannelClose::State;

namespace {

// AMQP 1.0 refuses a sender's link instead of its publish, and that close names no method.
void count_forbidden_publish(const SessionState& state, const Close& close) {
  if (close.reply_code != reply::access_refused) return;
  const auto exchange = parse_forbidden_exchange(close.reply_text);
  if (!exchange) return;
  const uint32_t cause = uint32_t{close.class_id} << 16 | close.method_id;
  const bool is_of_sender = cause == 0 && (says_no_write_access(close.reply_text) ||
                                           exchange->cause == ForbiddenExchange::Cause::internal);
  if (cause == method::basic_publish || is_of_sender)
    state.shared.meter->forbidden_publishes().add(state.vhost, *exchange, std::string(close.reply_text));
}

}  // namespace

void Closing::close(Channel& channel, uint16_t code, const std::string& text, uint32_t method) {
  if (!channel.end.is_open()) return;
  if (method == 0) channel.end.is_unprompted_ = true;
  if (channel.is_half_sent()) {
    // The broker has half a publish: a close between its frames would cost the whole connection.
    if (!channel.end.when_whole_) channel.end.when_whole_ = {code, text, method};
    return;
  }
  tell_trouble("channel closed", subject_of_reason(text), "channel closed by bellhop",
               state_.who({{"channel", channel.id}, {"code", code}, {"reason", text}}));
  // A worker that breaks a rule at the same message each time must not get it for ever.
  upper_.end_consumers(channel, code == reply::precondition_failed && method != 0);
  channel.end.is_held_ = waits_for_republishes(channel);
  lower_.park_unhanded(channel);
  channel.end.state_ = State::local_closing;
  channel.end.is_bellhops_fault_ = code == reply::internal_error;
  channel.end.untold_ = {code, text, method, channel.publishes.ends_with_close()};
  untold_.push_back(channel.id);
  upper_.abandon_publishes(channel);
  if (!channel.end.is_held_) close_at_broker(channel);
}

void Closing::close_at_broker(Channel& channel) {
  channel.end.is_held_ = false;
  put_close(to_broker_.tail(), method::channel_close, channel.id, {reply::success, "closed", 0, 0});
}

bool Closing::holds_client_close(Channel& channel) {
  upper_.end_consumers(channel, true);
  return waits_for_republishes(channel) || is_releasing(channel);
}

bool Closing::waits_for_republishes(Channel& channel) {
  return (channel.awaits_republishes() || is_settling(channel)) && may_wait_on(channel.end.waits_until_ms_);
}

bool Closing::is_settling(const Channel& channel) const {
  const uint32_t left_ms = channel.settled.left_ms(state_.meter.now_ms);
  if (left_ms != 0) host_.wake_within(left_ms);
  return left_ms != 0;
}

bool Closing::is_releasing(const Channel& channel) const {
  const uint64_t left_ms = channel.released.left_ms(host_.now_ms());
  if (left_ms != 0) host_.wake_within(left_ms);
  return left_ms != 0;
}

bool Closing::may_wait_on(uint64_t& until_ms) {
  if (until_ms == 0) until_ms = host_.now_ms() + republish_wait_ms;
  if (host_.now_ms() >= until_ms) return state_.is_copying_payload;
  host_.wake_within(until_ms - host_.now_ms());
  return true;
}

void Closing::close_before_close_ok(Channel& channel, uint16_t code, const std::string& text,
                                    uint32_t method) {
  ChannelClose& end = channel.end;
  if (!end.is_client_closing() || !end.broker_owes_close_ok_ || end.client_owes_close_ok_)
    return close(channel, code, text, method);
  // The client's close stands for bellhop's at the broker.
  end.state_ = State::local_closing;
  end.broker_owes_close_ok_ = false;
  end.untold_ = {code, text, method, true};
  untold_.push_back(channel.id);
}

void Closing::close_after_flush(Channel& channel, const std::string& text, const std::string& failed_store) {
  constexpr uint64_t last_try_ms = 1000;  // in case the store has only just come back
  auto& flush = channel.end.flush_;
  if (flush == nullptr) {
    flush = std::make_unique<ChannelClose::Flush>(
        ChannelClose::Flush{text, host_.client_write_position(), host_.now_ms()});
    flushing_.push_back(channel.id);
    has_begun_flush_ = true;
    host_.wake_within(0);
  }
  if (!flush->failed_store.empty()) return;
  flush->failed_store = failed_store;
  flush->give_up_at_ms = host_.now_ms() + last_try_ms;
}

bool Closing::is_flushed(Channel& channel) {
  using Stage = PublishAssembly::Stage;
  if (channel.publishes.has_publishes()) {
    const PublishQueue::Entry& front = channel.publishes.front();
    if (front.job != nullptr) return front.job->is_after_flush;
    return front.kind == PublishQueue::Entry::Kind::method && front.changes_mode();
  }
  return host_.now_ms() >= channel.end.flush_->began_ms + host_.client_burst_ms() && !is_releasing(channel) &&
         channel.in.stage != Stage::header && channel.in.stage != Stage::start &&
         host_.has_handled_client_up_to(channel.end.flush_->until_position);
}

// True: a channel's flush has ended.
bool Closing::close_flushed() {
  host_.wait_for(WaitReason::flush);
  return 0 != std::erase_if(flushing_, [this](uint16_t id) {
           Channel* const found = channels_.find(id);
           if (found == nullptr || found->end.flush_ == nullptr || !found->end.is_open()) return true;
           if (!is_flushed(*found)) return false;
           close(*found, reply::internal_error, found->end.flush_->text, method::basic_publish);
           return true;
         });
}

void Closing::close_when_whole(Channel& channel) {
  BELLHOP_ASSERT(channel.end.waits_for_whole() && !channel.is_half_sent(),
                 "a close waits for a whole publish");
  const auto reason = *std::exchange(channel.end.when_whole_, std::nullopt);
  close(channel, reason.code, reason.text, reason.method);
}

void Closing::on_client_close(Channel& channel) {
  channel.end.state_ = State::client_closing;
  channel.end.broker_owes_close_ok_ = true;
  lower_.park_unhanded(channel);
}

bool Closing::on_client_frame(Channel& channel, const Frame& frame) {
  const uint32_t number = frame.type == frame_method ? method_number(frame.payload) : 0;
  ChannelClose& end = channel.end;
  BELLHOP_ASSERT(!end.is_open(), "an open channel's frames are no matter of its closing");
  if (!end.is_local()) {
    if (number == method::channel_close && !end.broker_owes_close_ok_) {
      to_broker_.relay(frame.raw);
      end.broker_owes_close_ok_ = true;
    } else if (number == method::channel_open && end.is_client_closing()) {
      // Before its close-ok: the broker's answer, which the client must not wait for in vain.
      host_.close_for_bad_frame(reply::channel_error, "CHANNEL_ERROR - second 'channel.open' seen", number);
    } else if (number == method::channel_close_ok && end.client_owes_close_ok_) {
      // RabbitMQ ends the channel at this answer, and may then drop its own to a close that crossed.
      end.owes_close_ok_ = end.broker_owes_close_ok_;
      if (!end.owes_close_ok_) to_broker_.relay(frame.raw);
      end.client_owes_close_ok_ = false;
      end.client_close_ok_ = true;
      end_relayed(channel);
    }
    return false;
  }
  // bellhop ignores what follows the client's close, as the broker does.
  if (end.untold_) {
    if (number == method::channel_close) end.untold_->answers_client = true;
  } else if (number == method::channel_close) {
    end.crossed_ = true;
    put_empty_method(to_client_.own(), method::channel_close_ok, channel.id);
  } else if (number == method::channel_close_ok) {
    forget(channel.id);
  } else if (number == method::channel_open && end.crossed_) {
    // The closes crossed: the client has its answer already.
    forget(channel.id);
    return true;
  } else if (number == method::basic_publish && end.is_bellhops_fault_) {
    on_publish_after_close(channel);
  }
  return false;
}

// A publisher that never reads would lose all its later messages, also when the store is back.
void Closing::on_publish_after_close(Channel& channel) {
  static const uint64_t close_ok_wait_ms = fixed_wait_ms("close", 5000);
  uint64_t& since_ms = channel.end.ignored_since_ms_;
  // The close-ok may be unread behind an upload of another channel.
  if (since_ms == 0 || state_.client_gone || channels_.has_queued_publishes()) since_ms = host_.now_ms();
  if (host_.now_ms() - since_ms < close_ok_wait_ms) return;
  host_.close_connection(reply::connection_forced,
                         "CONNECTION_FORCED - the client goes on publishing on channel " +
                             std::to_string(channel.id) + ", which bellhop has closed");
}

void Closing::on_broker_close(Channel& channel, const Frame& frame) {
  ChannelClose& end = channel.end;
  channel.tracked_starts.reset();
  if (state_.client.meets_old_deliveries) channels_.expect_old_deliveries(channel);
  auto close = decode_close(frame.payload);
  const bool is_expected =
      close && state_.client.probes_queues && close.value().reply_code == reply::precondition_failed &&
      (uint32_t{close.value().class_id} << 16 | close.value().method_id) == method::queue_declare;
  if (is_expected) {
    log_debug("queue probe answered",
              state_.who({{"channel", channel.id}, {"reason", close.value().reply_text}}));
  } else if (close) {
    count_forbidden_publish(state_, close.value());
    tell_trouble("channel closed by the broker", subject_of_reason(std::string(close.value().reply_text)),
                 "channel closed by the broker",
                 state_.who({{"channel", channel.id},
                             {"code", close.value().reply_code},
                             {"reason", close.value().reply_text}}),
                 spdlog::level::info);
  }
  if (end.untold_) {
    // The closes crossed: the broker sent its own before it read bellhop's. bellhop answers last,
    // because RabbitMQ ends the channel at that answer, and may then drop its own.
    if (end.is_held_) close_at_broker(channel);
    end.owes_close_ok_ = true;
    if (close)
      end.untold_ = {close.value().reply_code, std::string(close.value().reply_text),
                     uint32_t{close.value().class_id} << 16 | close.value().method_id,
                     end.untold_->answers_client};
    return;
  }
  lower_.park_unhanded(channel);
  if (end.is_open()) end.state_ = State::broker_closing;
  end.client_owes_close_ok_ = true;
  if (channel.publishes.ends_with_close()) {
    // The closes crossed: bellhop answers the client's as the broker would.
    to_broker_.append(channel.publishes.back().frames);
    end.broker_owes_close_ok_ = true;
  }
  abandon(channel);
  to_client_.relay_answer(channel, frame.raw);
}

void Closing::on_broker_close_ok(Channel& channel, const Frame& frame) {
  if (std::exchange(channel.end.owes_close_ok_, false))
    put_empty_method(to_broker_.tail(), method::channel_close_ok, channel.id);
  if (channel.end.is_local()) {
    channel.end.broker_close_ok_ = true;
    return;
  }
  lower_.park_unhanded(channel);  // claims that crossed the close
  to_client_.relay_answer(channel, frame.raw);
  channel.end.broker_owes_close_ok_ = false;
  end_relayed(channel);
}

bool Closing::pump() {
  bool has_given_back = !untold_.empty() && tell_untold();
  if (!flushing_.empty() && close_flushed()) has_given_back = true;
  if (unended_.empty()) return has_given_back;
  for (uint16_t id : std::exchange(unended_, {})) {
    Channel* found = channels_.find(id);
    if (found != nullptr && (found->end.is_client_closing() || found->end.is_broker_closing()) &&
        end_relayed(*found))
      has_given_back = true;
  }
  return has_given_back;
}

// True: a channel was told.
bool Closing::tell_untold() {
  const size_t ended = std::erase_if(untold_, [this](uint16_t id) {
    Channel* found = channels_.find(id);
    if (found == nullptr || !found->end.untold_) return true;
    if (found->end.is_held_) upper_.end_consumers(*found, false);
    if (found->end.is_held_ && !waits_for_republishes(*found)) close_at_broker(*found);
    // A return comes before the close that it may be the reason of.
    if (!found->end.broker_close_ok_ || !found->returns.empty()) return false;
    lower_.park_unhanded(*found);
    abandon(*found);
    const auto reason = *std::exchange(found->end.untold_, std::nullopt);
    put_close(to_client_.own(), method::channel_close, id,
              {reason.code, reason.text, static_cast<uint16_t>(reason.method >> 16),
               static_cast<uint16_t>(reason.method)});
    found->end.crossed_ = reason.answers_client;
    if (found->end.crossed_) put_empty_method(to_client_.own(), method::channel_close_ok, id);
    return true;
  });
  return ended != 0;
}

// Closes that were relayed: when no close-ok is owed any more and all contents are handed over, the id is
// free (true).
bool Closing::end_relayed(Channel& channel) {
  if (channel.end.client_owes_close_ok_ || channel.end.broker_owes_close_ok_) return false;
  if (!channel.returns.empty() || channel.out.is_half_out()) {
    unended_.push_back(channel.id);
    return false;
  }
  forget(channel.id);
  return true;
}

// Aborts what it has under way, and drops what it holds but for its returns: they are still the client's.
void Closing::abandon(Channel& channel) {
  upper_.abandon_publishes(channel);
  // Publishes of a transaction whose commit was never sent are in no queue.
  channel.sent.clear();
  lower_.abandon_deliveries(channel);
  if (const size_t count = channel.inputs.acked_early_count(); count != 0)
    log_warn("a channel ended with acknowledged inputs that have no confirmed hop: their runs may have ended",
             state_.who({{"channel", channel.id}, {"count", count}}));
  channel.tags.clear();
  channel.inputs.clear();
}

void Closing::forget(uint16_t id) {
  Channel* ended = channels_.find(id);
  if (ended == nullptr) return;
  if (ended->tracked_starts != nullptr && ended->confirm &&
      (ended->end.is_client_closing() || state_.closing))
    ended->tracked_starts->record_as_unconfirmed();
  // What goes out in this turn may be borrowed from the frames that the channel holds.
  to_client_.detach();
  to_broker_.detach();
  abandon(*ended);
  channels_.remove(id);
}

void Closing::forget_all() {
  for (const Channel& channel : channels_.read(ChannelGroup::all)) forget(channel.id);
}

}  // namespace bellhop
