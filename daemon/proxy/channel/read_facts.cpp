#include "daemon/proxy/channel/read_facts.h"

#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/undo.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/itinerary.h"
#include "proto/routing_slip.h"
#include "proto/trace_context.h"

namespace bellhop {

namespace {

// Of any method that has one.
std::optional<MessageAddress> address_in(const auto& method) {
  return MessageAddress{std::string(method.exchange), std::string(method.routing_key)};
}

template <typename Method>
std::optional<MessageAddress> address_in(const Result<Method>& decoded) {
  return decoded ? address_in(decoded.value()) : std::nullopt;
}

MessageFacts facts_of_content(uint16_t channel, DeliveryKind kind, Bytes method, Bytes content_header) {
  MessageFacts facts = read_facts(channel, content_header);
  facts.is_return = kind == DeliveryKind::returned;
  if (method.empty()) return facts;
  if (kind == DeliveryKind::deliver) {
    const auto deliver = proto::decode_deliver(method);
    facts.address = address_in(deliver);
    if (deliver) facts.consumer_tag = deliver.value().consumer_tag;
  } else {
    facts.address =
        facts.is_return ? address_in(proto::decode_return(method)) : address_in(proto::decode_get_ok(method));
  }
  return facts;
}

}  // namespace

Bytes table_of(Bytes content_header) {
  const auto header = proto::decode_content_header(content_header);
  return header ? header.value().header_fields() : Bytes{};
}

MessageFacts read_facts(uint16_t channel, Bytes content_header, Bytes slip_fields) {
  MessageFacts facts{.channel = channel};
  const auto header = proto::decode_content_header(content_header);
  if (!header) return facts;
  const Bytes fields = header.value().header_fields();
  facts.size_bytes = header.value().body_bytes;
  facts.message_id = header.value().text(proto::message_id);
  facts.trace_id = proto::trace_id_in(fields);
  if (const auto attempt = proto::find_field(fields, attempt_header))
    facts.attempt = proto::field_integer(*attempt);
  if (is_undo(fields)) facts.failed_step = header_text(fields, failed_step_header);
  if (slip_fields.empty()) slip_fields = fields;
  facts.run = header_text(slip_fields, proto::slip_id_header);
  if (const auto slip = proto::RoutingSlip::from(slip_fields, {})) {
    facts.slip_position = slip->position();
    facts.slip_steps = slip->steps().size();
  } else if (const auto text = proto::itinerary_text(slip_fields)) {
    if (const auto itinerary = proto::Itinerary::parse(*text)) {
      facts.slip_position = itinerary.value().done().size();
      facts.slip_steps = facts.slip_position + itinerary.value().steps().size();
    }
  }
  return facts;
}

std::unique_ptr<MessageFacts> facts_of_sent(uint16_t channel, const proto::Publish& own,
                                            const config::Plan& plan, const proto::Publish& sent,
                                            Bytes sent_header, uint64_t size_bytes) {
  auto facts = std::make_unique<MessageFacts>(read_facts(channel, sent_header));
  facts->address = address_in(own);
  facts->sent_to = address_in(sent);
  facts->route = plan.name;
  facts->size_bytes = size_bytes;
  return facts;
}

MessageFacts facts_of(uint16_t channel, const PublishJob& job) {
  MessageFacts facts = read_facts(channel, job.header());
  facts.address = address_in(proto::decode_publish(job.method()));
  if (job.store != nullptr) facts.store = job.store->name();
  if (const auto& claim = job.stored.claim()) facts.key = claim->key;
  return facts;
}

MessageFacts facts_of_arrival(const Channel& channel) {
  const DeliveryAssembly& out = channel.out;
  MessageFacts facts = facts_of_content(channel.id, out.kind, out.method.payload(), out.header.payload());
  facts.size_bytes = out.body_bytes;
  if (const Consumer* consumer = channel.consumers.source_of(facts.consumer_tag)) {
    facts.queue = consumer->queue;
  } else if (out.kind == DeliveryKind::get_ok && channel.awaited.oldest_get() != nullptr) {
    facts.queue = channel.awaited.oldest_get()->queue;
  }
  return facts;
}

MessageFacts facts_of(const Delivery& delivery) {
  const MessageHead head = delivery.head();
  MessageFacts facts = facts_of_content(delivery.channel(), delivery.kind(), head.method, head.header);
  if (!facts.address && delivery.facts() != nullptr) facts.address = delivery.facts()->address;
  const stage::Ready* const ready = delivery.ready();
  facts.queue = delivery.queue();
  facts.size_bytes = ready != nullptr ? ready->object->size_bytes() : head.body_bytes;
  if (const ClaimContent* const claim = delivery.claim()) {
    facts.store = ready != nullptr ? claim->store_name() : claim->named_store;
    facts.key = claim->key;
  }
  return facts;
}

MessageFacts facts_of(uint16_t channel, const Attempt& attempt) {
  MessageFacts facts = read_facts(channel, attempt.header_payload);
  facts.address = address_in(attempt);
  facts.queue = attempt.queue;
  facts.attempt = attempt.number;
  return facts;
}

MessageFacts facts_of(const Input& input) {
  MessageFacts facts{.queue = input.plan->queue, .attempt = input.attempt};
  if (input.run == nullptr) return facts;
  facts.message_id = input.run->message_id;
  facts.run = input.run->id;
  return facts;
}

}  // namespace bellhop
