// What excuses a story that would otherwise fail: a documented behaviour, or a known fault of bellhop.
#pragma once

#include <string_view>

#include "test/unit/daemon/proxy/model_clock.h"

namespace bellhop::test::model {

// In the entry for a loss, the title of a rule of docs/losing-messages.md follows these words.
inline constexpr std::string_view prevented_by = "; prevented by ";

// Clock::excuses() for a lost message. `entry` may be empty if it does not apply.
inline bool excuses_loss(Clock& clock, bool applies, std::string_view entry) {
  const bool names_rule = entry.contains(prevented_by);
  clock.expect(names_rule || (entry.empty() && !applies), "no rule for users prevents this loss");
  return clock.excuses(applies, entry);
}

}  // namespace bellhop::test::model

// Each is "PAGE: HEADING" or "HEADER: rule N". One that can excuse a loss goes on with `prevented_by`, which
// says nothing about the other faults that it excuses. The stories' test checks that those in use exist.
namespace bellhop::test::model::manual {

inline constexpr std::string_view second_connection = "docs/limits.md: Broker alarms";
inline constexpr std::string_view broker_goes = "daemon/proxy/publish/late_publishes.h: rule 12";
inline constexpr std::string_view lost_park =
    "docs/metrics.md: Log messages; prevented by Acknowledge after the work has succeeded";
inline constexpr std::string_view dropped_publishes =
    "daemon/proxy/channel/dropped_publishes.h: rule 1; prevented by Use publisher confirms";
inline constexpr std::string_view closed_channel = "docs/internals/components.md: How a session ends";
inline constexpr std::string_view late_publishes =
    "daemon/proxy/publish/late_publishes.h: rule 9; prevented by Use publisher confirms";
inline constexpr std::string_view no_ack_losses =
    "daemon/proxy/deliver/discarded_deliveries.h: rule 1"
    "; prevented by Acknowledge after the work has succeeded";
inline constexpr std::string_view size_trial =
    "daemon/proxy/publish/size_trial.h: rule 4; prevented by Use publisher confirms";
inline constexpr std::string_view unconfirmed_publishes =
    "docs/stores.md: Publishes without confirms; prevented by Use publisher confirms";
inline constexpr std::string_view early_ack =
    "daemon/proxy/match/ack_wait.h: rule 10; prevented by In a pipeline, follow the rules for workers";
inline constexpr std::string_view worker_stops = "daemon/proxy/settle/lost_workers.h: rule 9";
inline constexpr std::string_view nacked_hop = "daemon/proxy/settle/settler.h: rule 7";
inline constexpr std::string_view another_login = "daemon/proxy/settle/write_tests.h: rule 7";
inline constexpr std::string_view several_hops = "daemon/proxy/match/hop_match.h: rule 17";
inline constexpr std::string_view unconfirmed_losses =
    "daemon/proxy/channel/dropped_publishes.h: rule 2; prevented by Use publisher confirms";
inline constexpr std::string_view ambiguous_copy = "daemon/proxy/match/failure_copies.h: rule 10";
inline constexpr std::string_view everyday_losses =
    "docs/losing-messages.md: 6. Use quorum queues with a dead-letter exchange"
    "; prevented by Use quorum queues with a dead-letter exchange";
inline constexpr std::string_view rare_losses =
    "daemon/proxy/match/input_index.h: rule 1; prevented by In a pipeline, follow the rules for workers";
inline constexpr std::string_view resends = "daemon/proxy/settle/resends.h: rule 4";
inline constexpr std::string_view at_least_once = "docs/losing-messages.md: Can a message arrive twice?";
inline constexpr std::string_view drain_steps =
    "daemon/proxy/end/end_rules.h: rule 24; prevented by Use publisher confirms";
inline constexpr std::string_view late_park =
    "daemon/proxy/end/end_rules.h: rule 25; prevented by Acknowledge after the work has succeeded";
inline constexpr std::string_view failed_upload = "daemon/proxy/publish/inline_fallbacks.h: rule 6";
inline constexpr std::string_view held_hops = "docs/troubleshooting.md: Hops are held";
inline constexpr std::string_view slow_close = "daemon/proxy/settle/lost_workers.h: rule 10";
inline constexpr std::string_view unstored_reply = "daemon/proxy/settle/replies.h: rule 3";
inline constexpr std::string_view missing_reply = "daemon/proxy/settle/replies.h: rule 2";
inline constexpr std::string_view counted_deliveries = "daemon/proxy/deliver/redeliveries.h: rule 2";
inline constexpr std::string_view changed_advance = "daemon/proxy/settle/settler.h: rule 5";
inline constexpr std::string_view unknown_step = "daemon/proxy/deliver/arrivals.h: rule 3";
inline constexpr std::string_view unknown_last_step = "daemon/proxy/settle/disposal.h: rule 3";
inline constexpr std::string_view parked_sooner = "daemon/proxy/deliver/fetcher.h: rule 3";
inline constexpr std::string_view first_loss = "daemon/proxy/settle/lost_workers.h: rule 7";
inline constexpr std::string_view refused_copy =
    "docs/internals/corner-cases.md: A refused copy outlives its worker";
inline constexpr std::string_view timeout_close =
    "docs/internals/corner-cases.md: A timeout waits 5 s for a slow store";
inline constexpr std::string_view expired_retry = "daemon/proxy/deliver/arrivals.h: rule 1";
inline constexpr std::string_view store_away = "docs/stores.md: Errors";
inline constexpr std::string_view failed_store = "docs/stores.md: Payloads of failed messages";
inline constexpr std::string_view shared_sidecar = "docs/security.md: Broker permissions";

}  // namespace bellhop::test::model::manual

// Fixing one of these needs a new rule. test/stories/failing_seeds has a seed for each.
namespace bellhop::test::model::known {

// A sidecar has had two deliveries of one run. A later hop of that run names a wrong tag, which is not with
// the worker, so the hop counts as stale. It is confirmed, and its input stays unsettled until the channel
// ends, or until the step's timeout fails the attempt. Matching such a hop would let a really stale one take
// a sibling, which is lost if its worker then fails.
inline constexpr std::string_view offset_hop =
    "a hop with a tag offset leaves a repeated run's input unsettled";
// The caller's queue refuses a result whose worker has left meanwhile. bellhop then parks the result without
// copying its payload to failed_store, as it does during a drain.
inline constexpr std::string_view orphaned_result =
    "the result of a worker that has left is parked without a copy";
// The broker goes while bellhop fetches the payload of a delivery that needs an ack. bellhop then closes its
// client at once, and does not wait for the payloads of the no_ack deliveries behind that one.
inline constexpr std::string_view claim_behind_job =
    "at the broker's loss, a no_ack claim behind a job's fetch is not waited for";
// A slow client has not read its close-ok yet, and a no_ack delivery becomes ready: its payload has come, or
// a blocked broker has sent it. bellhop writes that delivery behind the close-ok, where no library reads it.
inline constexpr std::string_view delivery_behind_close_ok =
    "a no_ack delivery follows the connection's close-ok";
// The parks of a closing consumer fill the socket of a blocked broker. If that consumer has ever published
// without confirms, Upstream::has_unsent_publishes() takes them for its publishes, so it gets no early
// close-ok.
inline constexpr std::string_view parks_taken_for_publishes =
    "a consumer that has published waits out an alarm if its parks fill the socket";
// A cancel-ok does not wait for a held claim, so bellhop parks that claim and what follows it, and answers.
// If the broker refuses those parks, they are lost. Others that were put back may follow the cancel-ok.
inline constexpr std::string_view held_at_cancel =
    "behind a held claim, a cancel does not hand over what it cannot park";
// The broker has answered a cancel, and the client has no cancel-ok yet. bellhop has forgotten the consumer,
// so it does not hand over a claim that it can neither restore nor park.
inline constexpr std::string_view unreadable_at_cancel =
    "a cancel loses a claim without a payload if it cannot park it";

}  // namespace bellhop::test::model::known
