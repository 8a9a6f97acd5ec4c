#include "daemon/proxy/offline/patient_publishes.h"

#include <algorithm>
#include <utility>

#include "daemon/base/fixed_wait.h"
#include "proto/method.h"
#include "proto/reply_codes.h"

namespace bellhop {

void PatientPublishes::watch_close() {
  if (state_.session.is_close_decided && !closes_since_ms_) closes_since_ms_ = state_.host.now_ms();
}

PatientPublishes::Step PatientPublishes::next_step(const StandbyChannel& channel, Command& publish,
                                                   const std::list<Command>* queue) {
  if (!is_patient(channel, publish)) return Step::run;
  publish.is_patient = true;
  if (state_.host.now_ms() < patience_end_ms(publish, queue)) {
    state_.host.wait_for(WaitReason::no_broker);
    return Step::wait;
  }
  return closes_since_ms_ ? Step::end_session : Step::run;
}

bool PatientPublishes::is_patient(const StandbyChannel& channel, const Command& publish) const {
  return state_.to_broker == nullptr && !channel.confirm &&
         (publish.is_patient || !state_.uses_spool_since_ms);
}

uint64_t PatientPublishes::patience_end_ms(const Command& publish, const std::list<Command>* queue) const {
  static const uint64_t patience_ms = fixed_wait_ms("broker_outage", 300'000);
  const uint64_t since_ms = std::max(publish.came_ms, state_.lost_ms);
  uint64_t end_ms = since_ms + patience_ms;
  const auto end_after = [this, since_ms, &end_ms](uint64_t at_ms) {
    end_ms = std::min(end_ms, std::max(since_ms, at_ms) + state_.session.config().broker.connect_timeout_ms);
  };
  if (state_.uses_spool_since_ms) end_after(*state_.uses_spool_since_ms);
  if (closes_since_ms_) end_after(*closes_since_ms_);
  if (queue != nullptr && queue->back().kind == Command::Kind::method) end_after(queue->back().came_ms);
  return end_ms;
}

// Nothing passes a method, such as a declaration that it may need, or a close.
bool PatientPublishes::may_pass(const Command& command, const std::list<Command>& queue) const {
  if (state_.to_broker != nullptr || !queue.front().is_patient) return false;
  if (command.kind == Command::Kind::method) {
    const auto topology = proto::decode_topology_method(proto::whole_frame(command.frames).payload);
    if (!topology || !declarations_.is_remembered(*topology)) return false;
  } else if (command.kind != Command::Kind::spoolable) {
    return false;
  }
  return std::ranges::all_of(queue, [](const Command& each) {
    return (each.kind == Command::Kind::publish && !each.is_too_large) || each.kind == Command::Kind::body ||
           each.kind == Command::Kind::passed;
  });
}

void PatientPublishes::keep_place(std::list<Command>& queue) {
  StandbyChannel* const channel = channels_.find(queue.front().channel);
  if (channel == nullptr || queue.back().kind == Command::Kind::passed) return;
  ++channel->passed_places;
  Command& place = queue.emplace_back();
  place.kind = Command::Kind::passed;
  place.channel = channel->id;
}

bool PatientPublishes::run_passed(StandbyChannel& channel) {
  if (channel.at_disk != 0) return false;
  if (--channel.passed_places == 0 && !channel.passed_refusal.empty())
    channels_.close(channel, proto::reply::internal_error, std::exchange(channel.passed_refusal, {}),
                    proto::method::basic_publish);
  return true;
}

}  // namespace bellhop
