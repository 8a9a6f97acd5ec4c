// The names of the headers of hops, parks, retries and undos (docs/wire-format.md). Those of claims are in
// stamp.h, those of slips in proto/.
#pragma once

#include <string_view>

namespace bellhop {

inline constexpr std::string_view ack_header = "bellhop-ack";
inline constexpr std::string_view end_header = "bellhop-end";
inline constexpr std::string_view error_header = "x-acemq-error";
inline constexpr std::string_view park_cause_header = "bellhop-park-cause";
inline constexpr std::string_view attempt_header = "x-acemq-attempt";
inline constexpr std::string_view retry_header = "bellhop-retry";
// The same table again: RabbitMQ shows an AMQP 1.0 consumer only those whose names begin with x-.
inline constexpr std::string_view retry_annotation = "x-bellhop-retry";
// On a worker's own retry: bellhop's attempt, which goes on.
inline constexpr std::string_view resent_attempt_header = "bellhop-retry-attempt";
inline constexpr std::string_view reason_header = "bellhop-reason";
inline constexpr std::string_view payload_size_header = "bellhop-payload-size";
inline constexpr std::string_view failed_step_header = "bellhop-failed-step";
inline constexpr std::string_view failed_route_header = "bellhop-failed-route";
inline constexpr std::string_view route_start_header = "bellhop-route-start";
inline constexpr std::string_view parent_run_header = "bellhop-parent-run";
// On a message without a slip that is to start a run: the pipeline's name.
inline constexpr std::string_view starts_run_header = "bellhop-starts-run";
inline constexpr std::string_view replay_count_header = "acemq-replay-count";
inline constexpr std::string_view replayed_from_header = "acemq-replayed-from";
inline constexpr std::string_view replayed_at_header = "acemq-replayed-at";
// On a result and on a failure notice, which have no slip.
inline constexpr std::string_view answered_run_header = "bellhop-run";
// On a failure notice only.
inline constexpr std::string_view outcome_header = "bellhop-outcome";
inline constexpr std::string_view failed_message_header = "bellhop-message-id";
// AceMQ's RPC. A responder prefers the first to the reply_to property, and reports an error in the second.
inline constexpr std::string_view acemq_reply_to_header = "acemq-reply-to";
inline constexpr std::string_view acemq_error_header = "acemq-error";
// On a delivery only: the reply_to that its step does not show.
inline constexpr std::string_view hidden_reply_to_header = "bellhop-reply-to";

// These stand in for what would make a republished message vanish, spread or fail.
inline constexpr std::string_view routing_key_header = "bellhop-routing-key";
inline constexpr std::string_view expiration_header = "bellhop-expiration";
inline constexpr std::string_view user_id_header = "bellhop-user-id";
inline constexpr std::string_view cc_header = "bellhop-cc";
inline constexpr std::string_view bcc_header = "bellhop-bcc";

inline bool is_retry_header(std::string_view name) {
  return name == retry_header || name == retry_annotation || name == resent_attempt_header;
}

}  // namespace bellhop
