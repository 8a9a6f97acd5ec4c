#include "daemon/proxy/publish/publish_writer.h"

#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/run_events.h"
#include "daemon/proxy/channel/pending_starts.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/claim_frame.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

// Flattened, so that another name costs only the comparison of the lengths.
[[gnu::flatten]] bool is_by_route_name(const proto::Publish& publish) {
  return publish.exchange == route_exchange;
}

}  // namespace

bool PublishWriter::knows_destination(const config::Plan& plan, const proto::ContentHeader& header) {
  if ((plan.pipeline == nullptr && !plan.itinerary) || exchanges_.know_all()) return true;
  if (carries_slip(header.header_fields())) return exchanges_.ask_all();
  return plan.pipeline == nullptr || exchanges_.know(plan.pipeline->name);
}

Stamped PublishWriter::write(const Channel& channel, const Message& message, Buffer* queued,
                             PublishRecord& record) {
  const proto::Publish& publish = message.publish;
  const Claim* const claim = message.stored != nullptr ? &*message.stored->claim() : nullptr;
  Buffer& out = queued != nullptr ? *queued : to_broker_.tail();
  Stamped stamped = stamper_.write(
      out, channel.id,
      {publish, message.header, *message.snapshot.routing, message.plan, message.snapshot.origin, claim,
       message.needs_prefix ? proto::claim_prefix_bytes : 0, is_by_route_name(publish), &exchanges_.missing(),
       message.keeps_slip ? nullptr : &state_.shared.input_index, state_.carries_headers(),
       message.fresh_run_id},
      state_.frame_bytes_max);
  if (stamped.refused_code != 0) return stamped;
  record.start_key = stamped.start_key;
  const bool spools = message.plan.durability == config::Durability::spool;
  if (claim != nullptr && state_.shared.spool != nullptr && !message.stored->is_borrowed()) {
    record.terms = {spools, message.stored->store(), claim->key};
  } else if (spools) {
    record.terms = PublishTerms{true};
  }
  if (spools && message.snapshot.config->always_spools()) record.terms->route = message.plan.name;
  const bool is_local = claim != nullptr && record.terms && record.terms->store != nullptr &&
                        record.terms->store == state_.shared.local_payloads;
  if (is_local)
    record.terms->local = std::make_unique<LocalPayload>(
        LocalPayload{claim->store, claim->key, claim->size_bytes, claim->xxh128});
  const auto own_header = [&] { return proto::whole_frame(message.header_frame).payload; };
  const auto sent_header = [&] {
    return stamped.as_it_is ? own_header() : Bytes(out).first(out.size() - 1).subspan(stamped.header_at);
  };
  // A rollback or the return of a start may have to remove a stored payload.
  if (publish.mandatory || (claim != nullptr && (channel.tx.is_selected() || stamped.start_key != 0))) {
    record.sent = PublishTracker::remember(channel, publish, stamped, own_header(), sent_header());
    record.sent->framed = message.needs_prefix;
  }
  if (message.snapshot.config->tracks_runs()) {
    record.tracked = tracked_start_of(message.snapshot, stamped.exchange, stamped.routing_key, sent_header(),
                                      message.header.body_bytes);
    if (record.tracked != nullptr && claim != nullptr) record.tracked->event.spans.stored = upload_of(*claim);
    // A local payload is on its way to the route's store.
    if (record.tracked != nullptr && is_local)
      record.tracked->event.stores = std::vector<proto::PayloadStore>{{message.plan.claim_check.store}};
    if (record.tracked != nullptr && claim != nullptr)
      add_endpoints(record.tracked->event, *message.snapshot.stores);
  }
  if (state_.client.gets_reports) {
    state_.local->report_ids(channel.id,
                             {std::string(stamped.message_id),
                              std::string(header_text(table_of(sent_header()), proto::slip_id_header))});
  }
  if (state_.events.wants_publish(claim != nullptr)) {
    record.facts = facts_of_sent(channel.id, publish, message.plan, {stamped.exchange, stamped.routing_key},
                                 sent_header(), message.header.body_bytes);
    if (claim != nullptr) record.facts->store = claim->store;
    if (claim != nullptr && !is_local) record.facts->key = claim->key;
  }
  if (stamped.as_it_is && queued != nullptr) {
    put(out, message.method_frame);
    put(out, message.header_frame);
  } else if (stamped.as_it_is) {
    to_broker_.relay(message.method_frame);
    to_broker_.relay(message.header_frame);
  } else if (claim != nullptr) {
    const size_t body = proto::begin_frame(out, proto::frame_body, channel.id);
    put(out, proto::claim_check_prefix);
    put(out, as_bytes(claim->key));
    proto::end_frame(out, body);
    if (channel.confirm && !is_local) tracker_.nacked().sending(channel, *claim);
  } else if (message.needs_prefix) {
    proto::put_frame(out, proto::frame_body, channel.id, proto::claim_inline_prefix);
  }
  return stamped;
}

bool PublishWriter::write_job(const Channel& channel, PublishJob& job, Buffer& out, PublishRecord& record) {
  if (job.refusal) return false;
  const proto::Publish publish = proto::decode_publish(job.method()).value();
  const proto::ContentHeader header = proto::decode_content_header(job.header()).value();
  // A body is in memory only if it fell back, or was collected as a resend or a failure's copy and is none.
  const StoredClaim* const stored = job.stored.claim() ? &job.stored : nullptr;
  const bool needs_prefix =
      stored == nullptr && needs_inline_prefix(job.plan->claim_check, proto::framing_of(job.body),
                                               is_direct_reply(publish) || has_amqp10_body(header));
  Stamped stamped = write(channel,
                          {*job.snapshot, *job.plan, job.method_frame, job.header_frame, publish, header,
                           stored, needs_prefix, job.fresh_run_id, job.keeps_slip},
                          &out, record);
  if (stamped.refused_code != 0) {
    job.refusal = PublishJob::Refusal{stamped.refused_code, std::move(stamped.refused_text)};
    job.store.reset();  // or the refusal would count as the store's
    return false;
  }
  if (stored == nullptr) proto::put_body_frames(out, channel.id, job.body, state_.frame_bytes_max);
  if (job.is_local()) record.terms->room = std::move(job.spool_room);
  record.mark = job.mark;
  return true;
}

void PublishWriter::book_late(Channel& channel, const PublishRecord& record) {
  if (record.facts != nullptr) report(*record.facts);
  state_.meter.settle(record.mark, PublishOutcome::unconfirmed);
  if (record.tracked != nullptr) book_start(channel, *record.tracked);
}

void PublishWriter::report(const MessageFacts& facts) const {
  state_.events.report(event::Published{}, facts);
}

void PublishWriter::book_start(Channel& channel, TrackedStart& start) {
  PendingStarts::add(state_, channel, std::move(start));
}

}  // namespace bellhop
