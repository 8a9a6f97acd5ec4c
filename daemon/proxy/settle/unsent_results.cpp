#include "daemon/proxy/settle/unsent_results.h"

#include <utility>

#include "daemon/base/epoch.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/pipeline/claim_headers.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/proxy/channel/read_facts.h"
#include "proto/reply_codes.h"

namespace bellhop {

struct UnsentResults::Unsent {
  ChannelTag channel, input;
  Destination caller;
  Buffer header, body;
  MemoryLease memory;
  std::shared_ptr<ClaimStore> store;  // null: its body stays as it is
  std::string key_prefix = {};
  StoredClaim stored = {};
  std::string reason = {};
  Republisher::Secured done = {};

  // A replay from there takes it to its caller, not to the last step.
  std::string parked_queue() const { return parked_queue_of(caller.routing_key, !caller.exchange.empty()); }
  void fail(const std::string& why) const {
    done({Republisher::Outcome::Kind::refused, proto::reply::internal_error,
          "INTERNAL_ERROR - the caller cannot get the result, and it cannot be parked now: " + why});
  }
};

std::function<void(std::string, Republisher::Secured)> UnsentResults::rescue_of(
    const Channel& channel, const ChannelTag& input, std::string_view run_id, const Destination& caller,
    Bytes header_payload, Bytes body, const std::shared_ptr<const Snapshot>& snapshot,
    const config::ClaimCheck& rule) {
  const bool is_large = rule.offloads() && body.size() >= rule.threshold_bytes && !claim_key_of(body);
  const auto result = std::make_shared<Unsent>(
      Unsent{{channel.id, channel.generation},
             input,
             caller,
             {header_payload.begin(), header_payload.end()},
             {body.begin(), body.end()},
             MemoryLease(memory_, MemoryUse::publish, header_payload.size() + body.size()),
             is_large ? snapshot->stores->find(rule.store) : nullptr});
  if (is_large) result->key_prefix = key_prefix_of_run(run_id);
  return [this, result](const std::string& why, Republisher::Secured done) {
    result->reason = "the run is finished, but its caller cannot get the result: " + why;
    result->done = std::move(done);
    result->store != nullptr ? store(result) : park(result, result->parked_queue());
  };
}

void UnsentResults::store(const std::shared_ptr<Unsent>& result) {
  constexpr size_t piece_bytes = size_t{128} << 10;
  const Bytes payload = inline_payload_of(result->body);
  const auto upload = uploads_.insert(uploads_.end(), result->store->begin(payload.size(), executor_));
  (*upload)->use_key_prefix(result->key_prefix);
  for (size_t at = 0; at < payload.size(); at += piece_bytes) {
    const Bytes piece = payload.subspan(at, std::min(piece_bytes, payload.size() - at));
    (*upload)->write({piece.begin(), piece.end()}, [](size_t) {});
  }
  (*upload)->finish([this, upload, result](Result<Claim> claim) {
    executor_->post([this, upload] { uploads_.erase(upload); });
    if (!claim) return result->fail(claim.error());
    claim.value().written_at_ms = epoch_ms();
    claim.value().place = result->store->place_id();
    result->stored.stored(result->store, std::move(claim.value()));
    park(result, result->parked_queue());
  });
}

void UnsentResults::park(const std::shared_ptr<Unsent>& result, const std::string& queue) {
  Channel* const channel = channels_.find(result->channel.channel, result->channel.generation);
  if (channel == nullptr || state_.ending) return result->fail("its channel has ended");
  Republish message({"", queue}, proto::decode_content_header(result->header).value(), result->body);
  if (const auto& claim = result->stored.claim()) message.set_claim(*claim);
  message = park_of(std::move(message), result->reason, state_.private_channel());
  const auto record = std::make_shared<Republisher::Replacement>();
  if (!republisher_.write(*record, message)) return finish(result, {});
  record->is_park = true;
  result->stored.sent();
  record->done = [this, result, queue](const Republisher::Outcome& outcome) {
    if (outcome.is_confirmed()) return finish(result, queue);
    if (outcome.kind != Republisher::Outcome::Kind::refused || outcome.code == proto::reply::internal_error)
      return result->fail(outcome.text);
    const Input* const input = channels_.find_input(result->input).input;
    if (const std::string own = parked_queue_of(input != nullptr ? input->plan->queue : "", false);
        queue == result->parked_queue() && queue != own) {
      result->reason += "; a replay needs --to, or the step runs again";
      return park(result, own);
    }
    result->stored.undo();
    if (state_.config().broker.is_topology_external && outcome.code != proto::reply::precondition_failed)
      return result->fail(outcome.text);  // until the parked queue is imported
    finish(result, {});
  };
  republisher_.begin(*channel, 0, record);
}

// Without a queue: no park would ever succeed.
void UnsentResults::finish(const std::shared_ptr<Unsent>& result, const std::string& parked_queue) {
  MessageFacts facts = read_facts(result->channel.channel, result->header);
  facts.address = {result->caller.exchange, result->caller.routing_key};
  facts.queue = parked_queue;
  if (parked_queue.empty()) {
    state_.events.report(event::CallerMissed{result->reason + "; it cannot be parked either"}, facts);
  } else {
    state_.events.report(
        event::Parked{event::Parked::delivery, ParkReason::other, result->reason, parked_queue}, facts);
  }
  using enum FinalFailure::Outcome;
  const FinalFailure failure{parked_queue.empty() ? dropped : parked, result->reason,
                             header_text(table_of(result->header), answered_run_header)};
  republisher_.notify_caller(
      result->input, result->header, failure, [result] { result->done({}); }, result->caller);
}

}  // namespace bellhop
