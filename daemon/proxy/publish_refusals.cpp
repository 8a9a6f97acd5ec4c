#include "daemon/proxy/publish_refusals.h"

#include "daemon/log/trouble.h"
#include "daemon/proxy/hop_input.h"
#include "daemon/proxy/log_about.h"
#include "daemon/proxy/run_tracking.h"
#include "daemon/proxy/tap_lines.h"

namespace bellhop {

void PublishRefusals::refuse(Channel& channel, const PublishJob& job, uint16_t code, const std::string& text,
                             bool closes) {
  state_.meter.settle(job.mark, PublishOutcome::refused);
  const Input* const input = job.hop ? input_of_hop(channel, table_of(job.header())) : nullptr;
  if (input != nullptr) {
    const bool is_park = job.input != nullptr && job.input->is_park;
    const bool may_pass = code == 541 || job.refusal_may_pass || is_park;
    channel.inputs.note_refused_hop(input->tag, may_pass ? RefusedHop::for_now : RefusedHop::for_good, text);
    if (!input->plan->step.empty() && !is_park)
      state_.meter.hopped(input->plan->pipeline, input->plan->step, HopOutcome::refused);
  }
  // A store that takes nothing is one trouble, whatever it says about each payload.
  const bool is_of_store = job.store != nullptr && job.refused_code != 0;
  tell_trouble(trouble_publish_refused,
               is_of_store ? "store '" + job.store->name() + "'" : subject_of_reason(text), "publish refused",
               about(state_, channel.id, job).add({{"code", code}, {"reason", text}}));
  if (channel.confirm && !closes && (state_.local == nullptr || job.hop || job.is_verdict)) {
    const uint64_t tag = tracker_.take_local_tag(channel);
    if (state_.local != nullptr) state_.local->report(channel.id, tag, Published::refused, code, text);
    tracker_.settle_local(channel, tag, true);
    return;
  }
  closing_.close(channel, code, text, proto::method::basic_publish);
}

}  // namespace bellhop
