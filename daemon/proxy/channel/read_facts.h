// Reads a message's facts (events/message_facts.h) from each form that AMQP 0-9-1's frames take in a session.
// Pure. They parse headers and allocate, so MessageEvents::report calls facts_of() only if a listener asks.
#pragma once

#include "daemon/pipeline/retry.h"
#include "daemon/proxy/channel/channel.h"
#include "daemon/proxy/events/message_facts.h"

namespace bellhop {

// The headers table of a content header's payload; empty when there is none.
Bytes table_of(Bytes content_header);

// What the message with this content header says of itself. Its slip is the one in `slip_fields`, if there
// are any.
MessageFacts read_facts(uint16_t channel, Bytes content_header, Bytes slip_fields = {});

// A publish that the client addressed as `own`, as it leaves for the broker.
std::unique_ptr<MessageFacts> facts_of_sent(uint16_t channel, const proto::Publish& own,
                                            const config::Plan& plan, const proto::Publish& sent,
                                            Bytes sent_header, uint64_t size_bytes);
// A publish as the client made it.
MessageFacts facts_of(uint16_t channel, const PublishJob& job);
// The delivery whose content header has just arrived on the channel.
MessageFacts facts_of_arrival(const Channel& channel);
// Or a return.
MessageFacts facts_of(const Delivery& delivery);
// The copy of a failed delivery.
MessageFacts facts_of(uint16_t channel, const Attempt& attempt);
// The little that is remembered of a delivery that its worker has.
MessageFacts facts_of(const Input& input);

}  // namespace bellhop
