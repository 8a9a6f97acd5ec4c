#include "daemon/proxy/copies/failed_payloads.h"

#include "config/queue_names.h"
#include "daemon/base/epoch.h"
#include "daemon/broker/declarations.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/known_fields.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/context/store_order.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

constexpr size_t recent_copies_max = 256;

bool is_for_kept_queue(const Destination& to) {
  if (!to.pipeline.empty()) return to.step_queue == config::failed_queue_of(to.pipeline);
  return (to.exchange.empty() || to.exchange == dead_letters_exchange) &&
         config::is_holding_queue(to.routing_key);
}

}  // namespace

bool FailedPayloads::begin(const ChannelTag& input, const Destination& to, Buffer& frames,
                           std::function<void()> done) {
  if (!is_for_kept_queue(to)) return false;
  Bytes rest = frames;
  proto::take_frame(rest);
  const Bytes fields = table_of(proto::take_frame(rest).payload);
  const auto key = rest.empty() ? std::nullopt : claim_key_of(proto::take_frame(rest).payload);
  if (!key || !rest.empty()) return false;
  if (state_.config().failed_store.empty()) {
    keep_in_place({input, to, frames, *key, {}});
    return false;
  }
  // Without an input only bellhop has the message, so the session's end must not find it here.
  if (state_.ending || (input.tag == 0 && state_.deliveries_stopped())) {
    report({input, to, frames, *key, {}}, "its connection was ending");
    return false;
  }

  Move& move = moves_.emplace_back(Move{input, to, frames, *key, std::move(done)});
  host_.wake_within(0);
  std::erase_if(recent_, [this](const auto& each) {
    return each.second.written_at_ms + state_.config().hold_max_ms < epoch_ms() ||
           each.second.store != state_.config().failed_store;
  });
  if (const auto known = recent_.find(*key); known != recent_.end()) {
    use_claim(move, known->second);
    return true;
  }
  renewals_.begin(move.renewal, state_.snapshot, *key, claim_headers_of(fields, *key),
                  state_.snapshot->stores->find(state_.config().failed_store),
                  [this, &move](StoredClaim stored, const FetchFailure& failure) {
                    move.renewal.reset();
                    if (!stored.claim()) return report(move, failure.reason);
                    stored.sent();
                    if (recent_.size() == recent_copies_max) recent_.erase(recent_.begin());
                    use_claim(move, recent_[move.key] = *stored.claim());
                  });
  return true;
}

void FailedPayloads::use_claim(Move& move, const Claim& claim) const {
  const proto::ContentHeader header = proto::decode_content_header(proto::header_in(move.frames)).value();
  const ClaimHeaders known = claim_headers_of(header.header_fields(), move.key);
  Republish copy(move.to, header, {}, is_claim_header);
  Buffer& fields = copy.fields;
  // No store knows the size of a payload that is compressed or encrypted.
  if (known.expected.size_bytes || !proto::marks_of(move.key).any()) {
    put_claim_headers(fields, claim, true);
  } else {
    proto::put_field(fields, claim_key_header, claim.key);
  }
  if (known.has_amqp10_type) proto::put_field(fields, claim_type_header, amqp10_type);
  put_originals(fields, header.header_fields(), move.key, claim.key);
  copy.set_body(proto::claim_check_prefix, as_bytes(claim.key));
  Buffer frames = copy.frames(state_.private_channel());
  if (frames.empty()) return report(move, "the new claim's headers do not fit the broker's frame_max");
  move.frames = std::move(frames);
}

void FailedPayloads::keep_in_place(const Move& move) const {
  const ParsedHeader header(proto::header_in(move.frames));
  const std::string& queue = move.to.pipeline.empty() ? move.to.routing_key : move.to.step_queue;
  const FailedStay stay{FailedStay::Event::began, move.key, queue, header.replays};
  if (Channel* const channel = channels_.find(move.input.channel, move.input.generation))
    channel->failed_stays.on_replaced(move.input.tag, stay);
  for (const auto& store : stores_to_ask(*state_.snapshot, claim_headers_of(header.table, move.key).store))
    store->note_failed(stay);
}

void FailedPayloads::report(const Move& move, std::string_view reason) const {
  keep_in_place(move);
  MessageFacts facts = read_facts(move.input.channel, proto::header_in(move.frames));
  facts.key = move.key;
  state_.events.report(event::PayloadNotCopied{reason}, facts);
}

bool FailedPayloads::pump() {
  bool has_ended = false;
  for (auto each = moves_.begin(); each != moves_.end();) {
    Move& move = *each;
    const Channel* const channel = channels_.find(move.input.channel, move.input.generation);
    const bool is_closing =
        channel == nullptr || channel->have_consumers_ended || state_.deliveries_stopped();
    if (channel == nullptr || state_.is_draining() || (is_closing && move.input.tag == 0))
      move.due_ms = std::min(move.due_ms, host_.now_ms() + Closing::republish_wait_ms / 2);
    // Afterwards, the publish needs its time too.
    if (move.due_ms == UINT64_MAX) extends_waits_until_ms_ = host_.now_ms() + Closing::republish_wait_ms;
    if (move.renewal != nullptr) {
      if (!move.renewal->is_stalled && host_.now_ms() < move.due_ms && !state_.ending) {
        ++each;
        continue;
      }
      report(move, move.renewal->is_stalled ? "a store did not answer" : "its channel closed first");
    }
    const auto done = std::move(move.done);
    each = moves_.erase(each);
    done();
    has_ended = true;
  }
  const bool is_copying = host_.now_ms() < extends_waits_until_ms_;
  if (is_copying) host_.wake_within(extends_waits_until_ms_ - host_.now_ms());
  return std::exchange(state_.is_copying_payload, is_copying) != is_copying || has_ended;
}

}  // namespace bellhop
