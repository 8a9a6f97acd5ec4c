#include "daemon/cli/inspect/command_events.h"

#include <chrono>
#include <utility>

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/cli/inspect/replay_report.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/return_address.h"
#include "daemon/pipeline/run_events.h"

namespace bellhop {

CommandEvents::CommandEvents(const std::shared_ptr<const config::Config>& config,
                             const config::RoutingTable& routing, const BrokerLogin& login, std::string queue)
    : routing_(routing),
      vhost_(login.connection->vhost()),
      service_(config->service),
      queue_(std::move(queue)),
      sender_({[config, tls = login.tls] { return EventOutlet::Access{config, tls}; }, [](uint64_t) {},
               [this](uint64_t events) { dropped_ += events; }}) {
  spans_.use(config->traces);
}

void CommandEvents::replayed(const MessageView& message, const ReplayFacts& replay) {
  const auto* const pipeline = tracked_pipeline_at(routing_, replay.to.exchange, replay.to.routing_key);
  const auto header = proto::decode_content_header(replay.header);
  auto event = pipeline != nullptr && header ? run_event_at(header.value()) : removal_of(message);
  if (!event) return;
  event->time_ms = replay.sent_at_ms;
  event->has_edited_body = replay.has_edited_body;
  event->has_edited_headers = replay.has_edited_headers;
  if (pipeline == nullptr || !header) {
    event->is_moved = true;
    event->reason += " to " + in_words(replay.to);
    if (const auto sent = header ? run_event_at(header.value()) : std::nullopt)
      event->size_bytes = sent->size_bytes;
    return sender_.send(vhost_, *event);
  }
  event->outcome = replay.is_new_run ? proto::RunOutcome::start : proto::RunOutcome::replay;
  event->pipeline = pipeline->name;
  event->service = service_;
  event->attempt = 1;
  event->spans.queue = pipeline->queue_of(event->step);
  spans_.sample(*event);
  spans_.add(*event);
  sender_.send(vhost_, *event);
  auto undone = replay.is_new_run ? run_event_at(message.header()) : std::nullopt;
  if (!undone) return;
  undone->outcome = proto::RunOutcome::restart;
  undone->time_ms = event->time_ms;
  undone->pipeline = event->pipeline;
  undone->service = service_;
  undone->queue = config::failed_queue_of(pipeline->name);
  undone->new_run = event->run;
  sender_.send(vhost_, *undone);
}

void CommandEvents::discarded(const MessageView& message) {
  auto event = removal_of(message);
  if (!event) return;
  event->is_discarded = true;
  sender_.send(vhost_, *event);
}

// The slip alone does not show that this is the run's message: a queue may listen to a step's messages.
std::optional<proto::RunEvent> CommandEvents::removal_of(const MessageView& message) const {
  auto event = run_event_at(message.header());
  if (!event) return std::nullopt;
  std::vector<std::string> queues{queue_, message.text_of(replayed_from_header).value_or("")};
  if (const auto deaths = deaths_of(message.fields()); !deaths.empty())
    queues.push_back(deaths.front().queue);
  for (const std::string& queue : queues) {
    const std::string beside(queue_beside(queue));
    const std::string& own = beside.empty() ? queue : beside;
    const config::Pipeline* const pipeline = routing_.step_of_queue(own).pipeline;
    if (pipeline == nullptr || !pipeline->track || pipeline->queue_of(event->step) != own) continue;
    event->outcome = proto::RunOutcome::failure;
    event->time_ms = epoch_ms();
    event->pipeline = pipeline->name;
    event->service = service_;
    event->reason = "taken from queue '" + queue_ + "'";
    return event;
  }
  return std::nullopt;
}

void CommandEvents::finish(std::ostream& err) {
  sender_.finish(std::chrono::seconds(30));
  spans_.finish();
  if (span_counts_.dropped != 0)
    err << "bellhop: " << counted(span_counts_.dropped, "span") << " not sent to the collector\n";
  if (dropped_ != 0)
    err << "bellhop: " << counted(dropped_, "event")
        << " not written to bellhop.runs: histories may have gaps\n";
}

}  // namespace bellhop
