#include "daemon/proxy/deliver/redeliveries.h"

#include <algorithm>
#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"

namespace bellhop {

namespace {

constexpr int64_t alone_from = 3, lost_from = 7;
// RabbitMQ 4.3 counts a consumer timeout only as an acquisition, like a harmless requeue.
constexpr int64_t acquisitions_max = 20;
constexpr size_t older_deliveries_max = 256;

std::optional<int64_t> acquisitions_of(Bytes fields) {
  const auto field = proto::find_field(fields, "x-acquired-count");
  if (!field) return {};
  return std::max<int64_t>(proto::field_integer(*field).value_or(0), 0);
}

bool is_held_for_its_store(const SessionState& state, Bytes fields) {
  const ClaimHeaders claim = claim_headers_of(fields, header_text(fields, claim_key_header));
  return place_mismatch(*state.snapshot, {}, claim.store, claim.place).has_value();
}

}  // namespace

int64_t wear_count_of(Bytes header_fields, bool is_consumers) {
  const int64_t acquisitions = is_consumers ? acquisitions_of(header_fields).value_or(0) : 0;
  return std::max(delivery_count_of(header_fields, true), acquisitions - (acquisitions_max - lost_from));
}

std::optional<Wear> wear_of(const SessionState& state, const Input& input, Bytes header_fields,
                            bool digests_body) {
  if (input.eta_in_ms != 0 || (input.consumer == 0 && state.local == nullptr)) return {};
  if (!input.is_redelivered) return Wear{};
  const auto acquired = acquisitions_of(header_fields);
  const int64_t deliveries = delivery_count_of(header_fields, true);
  const int64_t count = wear_count_of(header_fields, input.consumer != 0);
  if (count >= alone_from && is_held_for_its_store(state, header_fields)) return Wear{};
  // Since 4.3 only quorum queues time out. A classic queue cancels its consumers for other reasons.
  const RecentHashes& timed_out = state.shared.timed_out;
  const bool may_have_timed_out = (acquired || state.broker_version < std::pair(4, 3)) &&
                                  (digests_body ? !timed_out.empty() : timed_out.has(input.identity));
  return Wear{count, deliveries < lost_from, count >= lost_from - 1 || may_have_timed_out};
}

Redelivery judge_redelivery(Shared& shared, const Channel& channel, Input& input, const Wear& wear) {
  const Failure timeout{.reason = "timeout", .cause = RetryReason::timeout};
  if (wear.may_fail && shared.timed_out.remove(input.identity)) return {timeout};
  const int64_t count = wear.count;
  if (count < alone_from) {
    const bool is_alone = input.is_marked || input.follows_loss || shared.witnesses.has(input.identity);
    return {.alone_ms = is_alone ? OneAtATime::wait_ms_min : 0};
  }
  const bool is_behind = channel.inputs.find_oldest(older_deliveries_max, [&input](const Input& each) {
    return each.is_worn && each.consumer == input.consumer;
  }) != nullptr;
  input.is_worn = true;
  if (is_behind && count >= lost_from - 1) return {fresh_copy()};
  // A slow job gets more time with each round, so that it ends before the culprit is handed over.
  if (count < lost_from) return {.alone_ms = OneAtATime::wait_ms_min << 2 * (count - alone_from)};
  return {wear.is_by_timeouts ? timeout
                              : Failure{.reason = "worker lost", .cause = RetryReason::worker_lost}};
}

}  // namespace bellhop
