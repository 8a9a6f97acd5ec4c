#include "daemon/proxy/publish/upload_runs.h"

#include "daemon/pipeline/copied_slip.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "daemon/proxy/copies/hop_input.h"

namespace bellhop {

namespace {

std::string_view run_in(const KnownFields& header) {
  return header.has_route() ? header.slip.run_id : std::string_view();
}

// The view lives as long as the input.
std::string_view run_of_input(const Channels& channels, const ChannelTag& place) {
  const auto [channel, input] = channels.find_input(place);
  if (input == nullptr) return {};
  if (input->run != nullptr) return input->run->id;
  const StrayInput* const stray = channel->inputs.find_stray(input->tag);
  return stray != nullptr ? stray->run : std::string_view();
}

std::string_view run_of_result(const Channels& channels, const PublishAssembly& in, const PublishJob& job,
                               const KnownFields& header) {
  if (in.reply != nullptr) return run_of_input(channels, in.reply->input);
  if (job.input == nullptr || !job.input->borrows_slip) return run_in(header);
  if (job.input->original != nullptr) return run_in(job.input->original->header);
  return run_of_input(channels, job.input->place);
}

bool starts_run(const SessionState& state, const PublishJob& job, const ParsedHeader& header) {
  if (!carries_slip(header.table)) return true;
  const auto slip = carried_slip(header.table, *job.plan, *job.snapshot->routing, &state.shared.input_index,
                                 header.text(proto::message_id));
  return slip && slip.value().is_copied;
}

}  // namespace

std::string choose_run_of_upload(SessionState& state, const Channels& channels, const PublishAssembly& in,
                                 PublishJob& job) {
  const ParsedHeader header(in.content);
  if (in.reply != nullptr && in.reply->resend != nullptr)
    return header.has_route() ? std::string(header.slip.run_id) : in.reply->resend->run_of_task;
  if (in.hop) {
    const std::string_view run = run_of_result(channels, in, job, header);
    if (!run.empty() || header.itinerary) return std::string(run);
  } else if (job.plan->pipeline == nullptr || !starts_run(state, job, header)) {
    if (job.plan->itinerary && starts_run(state, job, header)) return {};
    job.keeps_slip = job.plan->pipeline != nullptr;
    return std::string(run_in(header));
  }
  job.fresh_run_id = proto::view(state.uuids.next());
  return job.fresh_run_id;
}

}  // namespace bellhop
