// What excuses a story that would otherwise fail: an entry of the manual, or a known fault of bellhop.
#pragma once

#include <string_view>

#include "test/unit/daemon/proxy/model_clock.h"

namespace bellhop::test::model {

// Clock::excuses() for a lost message. Any other excuse may cite a page for maintainers.
inline bool excuses_loss(Clock& clock, bool applies, std::string_view entry) {
  clock.expect(!entry.starts_with("docs/internals/"), "a way to lose a message is not listed for users");
  return clock.excuses(applies, entry);
}

}  // namespace bellhop::test::model

// Each is "PAGE: HEADING". The stories' test checks that those in use exist.
namespace bellhop::test::model::manual {

inline constexpr std::string_view second_connection = "docs/limits.md: Broker alarms";
inline constexpr std::string_view broker_goes = "docs/operations.md: When the broker goes";
inline constexpr std::string_view lost_park = "docs/metrics.md: Log messages";
inline constexpr std::string_view dropped_publishes = "docs/troubleshooting.md: Publishes are dropped";
inline constexpr std::string_view closed_channel = "docs/internals/components.md: How a session ends";
inline constexpr std::string_view late_publishes = "docs/reference/stopping.md: How are late publishes sent?";
inline constexpr std::string_view no_ack_losses =
    "docs/reference/protocols.md: Can a `no_ack` consumer lose messages?";
inline constexpr std::string_view size_trial =
    "docs/reference/stores.md: How does bellhop learn the broker's size limit?";
inline constexpr std::string_view unconfirmed_publishes = "docs/stores.md: Publishes without confirms";
inline constexpr std::string_view early_ack =
    "docs/reference/workers.md: Can I acknowledge without waiting for the hop's confirm?";
inline constexpr std::string_view worker_stops =
    "docs/reference/workers.md: How do I stop a worker without losing an attempt?";
inline constexpr std::string_view nacked_hop =
    "docs/reference/workers.md: What should my worker do when its hop is nacked?";
inline constexpr std::string_view another_login =
    "docs/reference/workers.md: May a resend use another login?";
inline constexpr std::string_view several_hops =
    "docs/reference/workers.md: Can one input have several hops?";
inline constexpr std::string_view unconfirmed_losses = "docs/losing-messages.md: Publishes without confirms";
inline constexpr std::string_view ambiguous_copy =
    "docs/reference/workers.md: What if a copy fits several inputs?";
inline constexpr std::string_view everyday_losses = "docs/losing-messages.md: In everyday operation";
inline constexpr std::string_view rare_losses = "docs/losing-messages.md: Rare cases";
inline constexpr std::string_view resends =
    "docs/reference/workers.md: Which publishes count as my framework's retry?";
inline constexpr std::string_view at_least_once = "docs/losing-messages.md: Can a message arrive twice?";
inline constexpr std::string_view drain_steps = "docs/reference/stopping.md: The steps of a drain";
inline constexpr std::string_view late_park = "docs/reference/stopping.md: Consumers without acks";
inline constexpr std::string_view failed_upload = "docs/reference/stopping.md: When the store fails";
inline constexpr std::string_view held_hops = "docs/troubleshooting.md: Hops are held";
inline constexpr std::string_view slow_close =
    "docs/reference/workers.md: How do I stop a worker without losing an attempt?";
inline constexpr std::string_view unstored_reply =
    "docs/reference/workers.md: What if the reply cannot be sent on?";
inline constexpr std::string_view missing_reply =
    "docs/reference/workers.md: Should my server reply first, or acknowledge first?";
inline constexpr std::string_view counted_deliveries =
    "docs/reference/workers.md: What if the sidecar dies with its worker?";
inline constexpr std::string_view changed_advance =
    "docs/reference/workers.md: Can I mix the ways to advance?";
inline constexpr std::string_view unknown_step =
    "docs/reference/workers.md: What happens to a run whose step my sidecar lacks?";
inline constexpr std::string_view unknown_last_step =
    "docs/reference/workers.md: What if it is the last step?";
inline constexpr std::string_view parked_sooner =
    "docs/reference/stores.md: Why was my message parked sooner?";
inline constexpr std::string_view first_loss =
    "docs/reference/workers.md: When does a crash cost an attempt?";
inline constexpr std::string_view refused_copy =
    "docs/internals/corner-cases.md: A refused copy outlives its worker";
inline constexpr std::string_view timeout_close =
    "docs/internals/corner-cases.md: A timeout waits 5 s for a slow store";
inline constexpr std::string_view expired_retry =
    "docs/reference/workers.md: When does a retried message expire?";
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

}  // namespace bellhop::test::model::known
