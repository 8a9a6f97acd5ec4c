// What excuses a story that would otherwise fail: an entry of the manual, or a known fault of bellhop.
#pragma once

#include <array>
#include <cstdint>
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
inline constexpr std::string_view input_of_hop =
    "docs/reference/workers.md: Which input does my hop belong to?";
inline constexpr std::string_view unconfirmed_losses = "docs/losing-messages.md: Publishes without confirms";
inline constexpr std::string_view ambiguous_copy =
    "docs/reference/workers.md: What if a copy fits several inputs?";
inline constexpr std::string_view rare_losses = "docs/losing-messages.md: Rare cases";
inline constexpr std::string_view resends =
    "docs/reference/workers.md: Which publishes count as my framework's retry?";
inline constexpr std::string_view at_least_once = "docs/losing-messages.md: Can a message arrive twice?";
inline constexpr std::string_view drain_steps = "docs/reference/stopping.md: The steps of a drain";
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
inline constexpr std::string_view store_away = "docs/stores.md: Errors";
inline constexpr std::string_view failed_store = "docs/stores.md: Payloads of failed messages";
inline constexpr std::string_view shared_sidecar = "docs/security.md: Broker permissions";

}  // namespace bellhop::test::model::manual

// Fixing one of these needs a new rule.
namespace bellhop::test::model::known {

// When the broker goes, the client's connection.close waits up to 5 s behind a no_ack delivery whose payload
// is being fetched. The client's publishes of that time are counted as dropped, and are not sent late.
inline constexpr std::string_view delayed_close = "a publish is dropped while a close waits for a delivery";
// An alarm blocks the write test of another login's resend. The worker's reject of a redelivery takes effect
// after 4 s anyway, so the run fails. The resend arrives after the alarm, and the run goes on too.
inline constexpr std::string_view blocked_write_test = "a run fails and is also resent, during an alarm";
// Another login loses its broker connection during the write test of its resend. The resend is then sent
// late, as a new message, and without a payload that the step withholds. The input fails or is requeued as
// well. The resend is a new message too if the input's channel ends while an alarm blocks the test.
inline constexpr std::string_view untested_resend =
    "a resend whose write test is cut short arrives as a new message";
// A sidecar has had two deliveries of one run. A later hop of that run names a wrong tag, which is not with
// the worker, so the hop counts as stale. It is confirmed, and its input stays unsettled until the channel
// ends, or until the step's timeout fails the attempt.
inline constexpr std::string_view offset_hop =
    "a hop with a tag offset leaves a repeated run's input unsettled";
// An alarm blocks a no_ack consumer's connection, so the broker reads neither a drain's cancel nor its close.
// bellhop closes the client's connection, and can only count what the broker still delivers.
inline constexpr std::string_view blocked_no_ack = "no_ack deliveries are lost in a drain during an alarm";
// A worker holds two deliveries of one run, and its ack of the first comes before its copy to `fails_to`
// begins. bellhop blames the second delivery, so the failed one advances.
inline constexpr std::string_view blamed_twin = "a failure's copy is blamed on a second delivery of its run";
// A worker gets a delivery with a high count alone, and the next one is withheld until it has settled that. A
// direct reply that its handler awaits stands behind the withheld one, until the step's timeout fails the
// attempt.
inline constexpr std::string_view withheld_answer = "a direct reply waits behind a withheld delivery";
// A channel closes, and its input is delivered to the same sidecar again before the close-ok. A resend is
// matched to the old input, and nacked. The worker's ack of the new one then advances the run.
inline constexpr std::string_view stale_input = "a resend is matched to the input of a closing channel";
// The input's channel ends during the write test of another login's resend. The resend then takes over the
// job's redelivery, which a worker has. That worker's verdict names no input, and closes its channel.
inline constexpr std::string_view taken_redelivery =
    "a verdict closes its channel after an earlier delivery's resend";
// A login that may not publish sends a hop for a run that another login's worker holds. The broker refuses
// it, and bellhop repeats the step although the worker's own hop has succeeded.
inline constexpr std::string_view foreign_hop = "another login's refused hop repeats a finished step";
// A client makes a protocol error while earlier publishes of its connection wait for the store. bellhop drops
// and counts them. On a direct connection they would be at the broker.
inline constexpr std::string_view dropped_at_protocol_error =
    "a protocol error drops the publishes that came before it";
// A slow no_ack consumer closes its connection, and bellhop relays the close before it has read all
// deliveries. A claim among those is still being fetched at the broker's close-ok. It is dropped with all
// behind it, and none is counted.
inline constexpr std::string_view unread_at_close =
    "no_ack deliveries that are read after the client's close are lost";
// A worker has sent a hop with bellhop-ack, and then recovers. Unlike a close, the recover does not wait for
// the hop's confirm, so the run goes on and its input is delivered again too.
inline constexpr std::string_view recover_beside_hop = "a recover requeues an input whose hop is under way";
// A client recovers while a payload is being copied to failed_store for a park. bellhop takes that for a
// lasting refusal of the parked queue, and leaves the redelivery unacknowledged until the channel closes.
inline constexpr std::string_view park_after_recover = "a recover during a copy to failed_store stops a park";

struct Fault {
  std::string_view name;
  uint64_t seed;           // of a story that shows it; a new trait needs new seeds here
  std::string_view entry;  // that tells users of it
};
inline constexpr std::array faults{Fault{delayed_close, 96, manual::unconfirmed_losses},
                                   Fault{blocked_write_test, 1900, manual::another_login},
                                   Fault{untested_resend, 2009699, manual::another_login},
                                   Fault{offset_hop, 2021427, manual::input_of_hop},
                                   Fault{blocked_no_ack, 5007305, manual::no_ack_losses},
                                   Fault{blamed_twin, 5002980, manual::ambiguous_copy},
                                   Fault{withheld_answer, 5087715, manual::counted_deliveries},
                                   Fault{stale_input, 5146569, manual::resends},
                                   Fault{taken_redelivery, 5160305, manual::another_login},
                                   Fault{foreign_hop, 10000077, manual::shared_sidecar},
                                   Fault{recover_beside_hop, 10001161, manual::at_least_once},
                                   Fault{park_after_recover, 10001669, manual::failed_store},
                                   Fault{unread_at_close, 10000127, manual::no_ack_losses},
                                   Fault{dropped_at_protocol_error, 10000027, manual::unconfirmed_losses}};

}  // namespace bellhop::test::model::known
