#include "daemon/pipeline/hop.h"

#include "daemon/claims/payload_hash.h"
#include "daemon/pipeline/caller.h"
#include "daemon/pipeline/carried_expiration.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/sent_time.h"
#include "proto/amqp10/carried_fields.h"

namespace bellhop {

namespace {

// The hop keeps an acemq-reply-to of its own. The input's carried fields hold the AMQP 1.0 type of its
// correlation id.
void take_address(HeaderRewrite& hop, const proto::ContentHeader& input) {
  const auto own = proto::find_field(hop.header.header_fields(), acemq_reply_to_header),
             inputs = proto::find_field(input.header_fields(), acemq_reply_to_header),
             carried = proto::find_field(input.header_fields(), proto::amqp10::carried_header);
  if (inputs && (!own || is_ticket_field(*own))) put(hop.fields, inputs->raw);
  if (carried && !hop.header.has(proto::correlation_id)) put(hop.fields, carried->raw);
  restore_reply_address(hop.header, input);
}

// For `envelope: acemq`. A hop that is repeated gets the same id.
void renew_envelope_id(HeaderRewrite& hop, const ParsedHeader& input, std::string_view run_id,
                       uint64_t position) {
  std::string_view cause = header_text(input.table, "x-acemq-id");
  if (cause.empty()) cause = input.text(proto::message_id);
  if (cause.empty()) cause = run_id;
  if (cause.empty()) return;  // all such messages would get the same id
  PayloadHash hash;
  hash.update(as_bytes(std::string(cause) + ":" + std::to_string(position)));
  std::string id = hash.hex();
  id[12] = id[16] = '8';  // a UUID of version 8 (RFC 9562)
  for (const size_t at : {20U, 16U, 12U, 8U}) id.insert(at, 1, '-');
  hop.set("x-acemq-id", id);
  hop.set("x-acemq-causation", cause);
}

// A caller may have started the run with the headers of an earlier failure notice.
bool is_dropped_by_result(std::string_view name) {
  return is_run_header(name) || is_dropped_by_hop(name) || name == outcome_header ||
         name == failed_message_header;
}

}  // namespace

Republish hop_of(const StepResult& result, NextStop& next, const config::ClaimCheck& rule,
                 std::string_view broker_user, int64_t now_ms) {
  Republish hop(std::move(next.to), result.header, result.body, is_dropped_by_hop);
  if (next.is_finished) {
    hop.drops = is_dropped_by_result;
    hop.fields = fields_named(next.fields, std::not_fn(is_run_header));
    set_answered_run(hop, header_text(next.fields, proto::slip_id_header));
  } else {
    const bool carries = carries_expiration(next.pipeline);
    if (measures_waits(next.pipeline) || (carries && result.header.has(proto::expiration)))
      proto::put_field(next.fields, sent_at_header, now_ms);
    hop.append = next.fields;
    if (result.header.attempt != 0) hop.set(attempt_header, int64_t{1});
    if (carries && !next.is_undoing) {
      hop.drops = [](std::string_view name) { return name == expiration_header || is_dropped_by_hop(name); };
      carry_expiration(hop);
    }
  }
  if (result.address != nullptr) take_address(hop, *result.address);
  if (next.is_finished) set_encoded(hop.header, proto::reply_to, {});
  if (next.envelope_position) {
    renew_envelope_id(hop, result.input, {}, *next.envelope_position);
  } else if (next.pipeline != nullptr && next.pipeline->envelope) {
    const KnownFields known(next.fields);
    renew_envelope_id(hop, result.input, known.slip.run_id, known.slip.position);
  }
  rename_for_publishing(hop, broker_user);

  if (result.body_from == BodyFrom::input)
    keep_payload_properties(hop.header, result.input, result.is_amqp10_claim);
  // The caller of a direct reply may have no bellhop to remove an inline frame.
  const bool is_direct_reply = next.is_finished && is_direct(hop.to);
  if (result.claim) {
    hop.set_claim(*result.claim);
  } else if (result.body_from == BodyFrom::input) {
    const Bytes payload = inline_payload_of(result.body);
    if (is_direct_reply && proto::framing_of(payload) == proto::Framing::raw) hop.borrow_body(payload);
  } else if (needs_inline_prefix(rule, proto::framing_of(result.body),
                                 is_direct_reply || has_amqp10_body(hop.header))) {
    hop.set_body(proto::claim_inline_prefix, result.body);
  }
  return hop;
}

}  // namespace bellhop
