// The habits that a Worker has only in the second range of seeds.
#include "test/unit/daemon/proxy/stories/worker.h"

namespace bellhop::test::model {

// It gives back all that it holds, and keeps its channel.
void Worker::recovers() {
  is_recovering_ = true;
  inbox_.clear();
  work_.closed_ms.emplace(first_->name, clock_.now_ms);  // bellhop waits as it does for a close
  say(method_frame(1, proto::method::basic_recover, [](Buffer& out) { out.push_back(1); }));
}

void Worker::nacks_multiple() {
  Buffer frame;
  proto::put_nack(frame, channel_, tag_, true, true);
  finish(frame);
}

// Whatever bellhop has to say on this channel meanwhile must wait for the notice's last frame.
void Worker::send_halting_notice() {
  constexpr uint64_t pause_ms = 30;
  flush();
  Buffer frames;
  proto::put_publish(frames, channel_, {"", Broker::notice_queue});
  confirms_[{channel_, ++last_publish_[channel_]}] = nullptr;
  first_->send_haltingly(
      joined({frames, header_frame(channel_, 4), body_frame(channel_, "not"), body_frame(channel_, "e")}),
      pause_ms);
  later(pause_ms, [this] { go_on(); });
}

// A handler replies although its delivery has had a reply, or has gone back with its channel.
void Worker::send_stale_reply(const Habit& next) {
  if (!has_ticket()) return;
  const EarlierTicket earlier =
      std::exchange(earlier_ticket_, {std::string(input_.properties().text(proto::reply_to)), channel_life_,
                                      next.effect == Habit::succeeds});
  if (!earlier.address.empty() && (earlier.is_answered || earlier.channel_life != channel_life_))
    publish_confirmed(publish(channel_, "", earlier.address, "old"));
}

void Worker::hops_with_another_login() {
  hop_elsewhere(*other_login_, {});
}

void Worker::hops_as_mandatory() {
  std::vector<Buffer> frames = test::split(hop(channel_, tag_));
  Buffer mandatory;
  proto::put_publish(mandatory, channel_, {"bellhop.next", "", true, false});
  for (size_t at = 1; at < frames.size(); ++at) put(mandatory, frames[at]);
  hop_or_requeue(mandatory, {});
}

void Worker::hops_and_rolls_back() {
  say(joined({ack(channel_, tag_), method_frame(channel_, proto::method::tx_rollback)}));
  hops_and_commits();
}

// The second login may not publish, so its resend must not keep the run at this step.
void Worker::acks_beside_forged_resend() {
  say(copy(open_channel(*other_login_), Broker::delay_exchange, work_.queue, input_.body), *other_login_);
  acks();
}

void Worker::hops_beside_forged_hop() {
  if (!std::exchange(work_.jobs.at(job_).had_foreign_hop, true))
    say(hop(open_channel(*other_login_), {}), *other_login_);
  hops_and_acks();
}

// It asks only when there is a job, which keeps long stories short.
void Worker::get_later() {
  clock_.set_timer(40, [this, life = channel_life_] {
    if (life != channel_life_ || stop_rejects_) return;
    get_later();
    if (is_working_ || awaits_get_ || !sidecar.broker.has_ready(work_.queue)) return;
    awaits_get_ = true;
    say(get(1, work_.queue));
    flush();
  });
}

bool Worker::on_second_range_frame(const proto::Frame& frame) {
  namespace method = proto::method;
  const uint32_t number = method_of(frame);
  if (number == method::basic_get_ok) {
    const proto::GetOk got = proto::decode_get_ok(frame.payload).value();
    clock_.expect(awaits_get_, name_ + " gets an answer without a get");
    arriving_[frame.channel] = {got.delivery_tag, {std::string(got.exchange), std::string(got.routing_key)}};
  } else if (number == method::basic_get_empty) {
    clock_.expect(std::exchange(awaits_get_, false), name_ + " gets an answer without a get");
  } else if (number == method::basic_recover_ok) {
    work_.closed_ms.erase(first_->name);
    is_recovering_ = is_working_ = false;
  } else if (number == method::basic_return) {
    returned_.emplace(Message{std::string(proto::decode_return(frame.payload).value().exchange), {}});
  } else if (number == 0 && returned_ && frame.channel == channel_) {
    if (!returned_->add(frame)) return true;
    clock_.expect(returned_->exchange == "bellhop.next" && !confirms_.empty() &&
                      returned_->body == (work_.changes_payload ? job_ + " done" : ""),
                  name_ + " gets a return that is not its hop, or comes after the hop's confirm");
    returned_.reset();
  } else {
    return false;
  }
  return true;
}

}  // namespace bellhop::test::model
