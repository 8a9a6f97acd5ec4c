#include "daemon/proxy/outcome/publish_refusals.h"

#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/named_input.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/copies/hop_input.h"

namespace bellhop {

void PublishRefusals::refuse(Channel& channel, const PublishJob& job, uint16_t code, const std::string& text,
                             bool closes) {
  const auto facts = [&] { return facts_of(channel.id, job); };
  const bool is_park = job.input != nullptr && job.input->is_park;
  const bool may_pass = job.may_pass(code) || is_park;
  if (job.running != nullptr)
    job.running->set(may_pass ? HopState::refused_for_now : HopState::refused_for_good);
  const NamedInput named =
      job.is_result() ? input_named_by(state_, channels_, channel, ParsedHeader(job.header())) : NamedInput{};
  if (const Input* const input = named.input) {
    named.channel->inputs.note_refused_hop(input->tag, may_pass ? RefusedHop::for_now : RefusedHop::for_good,
                                           text);
    if (!input->plan->step.empty() && !is_park)
      state_.events.report(event::HopRefused{input->plan->pipeline, input->plan->step}, facts);
  }
  const bool is_by_store = job.store != nullptr && job.refusal && !job.is_local();
  state_.events.report(event::PublishRefused{job.mark, code, text, is_by_store}, facts);
  const bool flushes = job.is_unconfirmed && code == proto::reply::internal_error && !closes;
  if (flushes) closing_.close_after_flush(channel, text, job.met_outage ? job.store->name() : "");
  if (channel.confirm && !closes && (!state_.client.gets_reports || job.may_name_input())) {
    const uint64_t tag = tracker_.take_local_tag(channel);
    if (state_.client.gets_reports) state_.local->report(channel.id, tag, Published::refused, code, text);
    state_.explain_nack(channel.id, tag, code, text);
    tracker_.settle_local(channel, tag, true);
    return;
  }
  report_dropped_refusal(state_, text, facts());
  if (!flushes) closing_.close(channel, code, text, proto::method::basic_publish);
}

}  // namespace bellhop
