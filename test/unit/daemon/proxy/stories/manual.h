// What excuses a story that would otherwise fail: an entry of the manual, or a known fault of bellhop.
#pragma once

#include <array>
#include <string_view>

// Each is "PAGE: HEADING". The stories' test checks that those in use exist.
namespace bellhop::test::model::manual {

inline constexpr std::string_view second_connection = "docs/limits.md: Broker alarms";
inline constexpr std::string_view broker_goes = "docs/operations.md: When the broker goes";
inline constexpr std::string_view lost_park = "docs/metrics.md: Log messages";
inline constexpr std::string_view dropped_publishes = "docs/troubleshooting.md: Publishes are dropped";
inline constexpr std::string_view closed_channel = "docs/internals/components.md: How a session ends";
inline constexpr std::string_view late_publishes =
    "docs/reference/protocols.md: How are late publishes sent?";
inline constexpr std::string_view no_ack_losses =
    "docs/reference/protocols.md: Can a `no_ack` consumer lose messages?";
inline constexpr std::string_view no_last_resort =
    "docs/reference/stores.md: Which bodies have no last resort?";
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

}  // namespace bellhop::test::model::manual

// Fixing one of these needs a new rule. The stories' test fails if 20,000 stories no longer show one.
namespace bellhop::test::model::known {

// When the broker goes, the client's connection.close waits up to 5 s behind a no_ack delivery whose payload
// is being fetched. The client's publishes of that time are counted as dropped, and are not sent late.
inline constexpr std::string_view delayed_close = "a publish is dropped while a close waits for a delivery";
// The broker's socket is full when its connection ends. The publishes that wait for that socket, a little
// over 256 KiB at most, are neither sent late nor counted as dropped.
inline constexpr std::string_view full_socket = "publishes behind a full socket are lost uncounted";
// An alarm blocks the write test of another login's resend. The worker's reject of a redelivery takes effect
// after 4 s anyway, so the run fails. The resend arrives after the alarm, and the run goes on too.
inline constexpr std::string_view blocked_write_test = "a run fails and is also resent, during an alarm";

inline constexpr std::array faults{delayed_close, full_socket, blocked_write_test};

}  // namespace bellhop::test::model::known
