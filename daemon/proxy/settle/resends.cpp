#include "daemon/proxy/settle/resends.h"

#include <algorithm>
#include "daemon/pipeline/celery.h"
#include "daemon/pipeline/start_key.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"

namespace bellhop {

namespace {

// Celery publishes first, but on another connection. Symfony rejects a redelivery, and then declares a delay
// queue before it publishes.
constexpr uint64_t overtaken_ms = 25, announced_ms = 4000;

uint64_t resend_wait_ms(const Input& input, Resends::Said said) {
  if (said == Resends::Said::requeue) return 0;
  if (input.plan->habits.retry_exchanges.empty()) return input.run->hold.is_celery_task() ? overtaken_ms : 0;
  return said == Resends::Said::reject && (input.is_redelivered || input.has_waited) ? announced_ms
                                                                                     : overtaken_ms;
}

}  // namespace

Resends::Resends(const SessionState& state, SessionHost& host, SessionMemory& memory, Channels& channels,
                 PublishTracker& tracker, Retries& retries, std::shared_ptr<Executor> executor)
    : state_(state),
      host_(host),
      memory_(memory),
      channels_(channels),
      tracker_(tracker),
      retries_(retries),
      executor_(std::move(executor)),
      inbox_(std::make_shared<const ResendInbox>([this, own = executor_](std::shared_ptr<Resend> resend) {
        own->post([this, resend = std::move(resend)] { take(resend); });
      })) {}

void Resends::release(Channel& channel, PublishJob& job) {
  const auto place = unanswered_.insert(unanswered_.end(), std::move(job.reply));
  Reply& reply = **place;
  if (channel.confirm) reply.confirm = {channel.id, channel.generation, tracker_.take_local_tag(channel)};
  reply.pending = Pending(channel.pending);
  reply.memory =
      MemoryLease(memory_, MemoryUse::publish, sizeof(Reply) + job.header_frame.size() + job.body.size());
  const std::unique_ptr<ArrivingResend> arriving = std::move(reply.resend);
  Resend& resend = *arriving->resend;
  resend.refusal = job.refused_text;
  put(resend.header, job.header());
  resend.body = std::move(job.body);
  resend.claim = job.stored.claim();
  job.stored.sent();
  resend.answer = [this, own = executor_, place](bool is_confirmed) {
    own->post([this, place, is_confirmed] {
      (*place)->is_confirmed = is_confirmed;
      unanswered_.erase(place);
    });
  };
}

void Resends::expect(const Channel& channel, const Input& input, const Attempt& attempt,
                     Bytes header_payload) const {
  const config::QueuePlan& plan = *input.plan;
  // An HTTP client retries through its lease.
  if (input.run == nullptr || !plan.takes_resends() || state_.local != nullptr) return;
  const std::string& key = plan.habits.routing_key ? *plan.habits.routing_key : attempt.routing_key;
  const uint64_t task_hash =
      may_be_celery_task(header_payload) ? celery_task_of(table_of(header_payload)).hash : 0;
  input.run->hold.expect_resend({input.plan, inbox_, destination_hash(attempt.exchange, key), task_hash,
                                 channel.id, channel.generation, input.tag,
                                 std::hash<std::string_view>{}(state_.vhost)});
}

bool Resends::defers(Channel& channel, const Input& input, Said said) {
  if (input.run == nullptr || input.run->hold.resend_state() == HeldRuns::ResendState::closed) return false;
  const uint64_t wait_ms = resend_wait_ms(input, said);
  if (wait_ms == 0 && input.run->hold.close()) return false;
  channel.tags.give(input.tag, TagWindow::Owner::bellhop);
  channel.inputs.end_work(input.tag, state_.events);
  deferred_.emplace(host_.now_ms() + wait_ms,
                    Deferred{{channel.id, channel.generation, input.tag}, said, Pending(channel.failures)});
  return true;
}

std::optional<Resends::Due> Resends::take_due() {
  while (!deferred_.empty() && deferred_.begin()->first <= host_.now_ms()) {
    Deferred first = std::move(deferred_.extract(deferred_.begin()).mapped());
    const auto [channel, input] = channels_.find_input(first.input);
    if (input == nullptr) continue;
    if (input->run->hold.close()) {
      channel->tags.give(input->tag, TagWindow::Owner::client);
      return Due{channel, input->tag, first.said};
    }
    if (std::exchange(first.is_overdue, true)) {
      retries_.take_refused_resend(*channel, *input, "it was not whole within consume.hold_max");
    } else {
      deferred_.emplace(host_.now_ms() + std::max<uint64_t>(state_.config().hold_max_ms, announced_ms),
                        std::move(first));
    }
  }
  if (!deferred_.empty()) host_.wake_within(deferred_.begin()->first - host_.now_ms());
  return {};
}

void Resends::take(const std::shared_ptr<Resend>& resend) {
  const auto deferred = std::ranges::find_if(deferred_, [&resend](const auto& each) {
    return each.second.input.generation == resend->generation && each.second.input.tag == resend->tag;
  });
  const bool is_settled = deferred != deferred_.end();
  if (is_settled) deferred_.erase(deferred);
  const auto [channel, input] = channels_.find_input({resend->channel, resend->generation, resend->tag});
  if (input == nullptr || !input->copy ||
      (!is_settled && channel->tags.owner(input->tag) != TagWindow::Owner::client)) {
    if (input != nullptr) input->run->hold.reopen();
    return state_.events.report(event::ResendDropped{"its input has failed or was requeued meanwhile"},
                                read_facts(resend->channel, resend->header));
  }
  if (!is_settled) channel->replied.add(input->tag);
  if (!resend->refusal.empty()) return retries_.take_refused_resend(*channel, *input, resend->refusal);
  retries_.take(*channel, *input,
                {.verdict = Verdict::resend, .cause = RetryReason::resent, .resend = resend});
}

}  // namespace bellhop
