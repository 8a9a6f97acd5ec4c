#include "daemon/pipeline/attempt.h"

#include "proto/writer.h"

namespace bellhop {

namespace {

Buffer block_of(const AttemptFacts& facts, size_t room_bytes) {
  constexpr size_t fixed_bytes = 4 + 3 + 4 + 4;
  const size_t size_bytes = fixed_bytes + facts.queue.size() + facts.exchange.size() +
                            facts.routing_key.size() + facts.last_reason.size() + facts.header_payload.size();
  Buffer block;
  block.reserve(size_bytes + room_bytes);
  proto::Writer to(block, size_bytes);
  to.u32(static_cast<uint32_t>(facts.number));
  for (const std::string_view name : {facts.queue, facts.exchange, facts.routing_key}) to.shortstr(name);
  to.longstr(facts.last_reason);
  to.longstr(as_text(facts.header_payload));
  return block;
}

AttemptFacts facts_in_block(Reader block) {
  const uint32_t number = block.u32();
  const std::string_view queue = block.shortstr(), exchange = block.shortstr(),
                         routing_key = block.shortstr(), last_reason = as_text(block.longstr());
  return {queue, exchange, routing_key, block.longstr(), number, last_reason};
}

}  // namespace

Attempt::Attempt(const AttemptFacts& facts, size_t room_bytes) : Attempt(block_of(facts, room_bytes)) {
  has_waited = facts.has_waited;
  wait = facts.wait;
}

Attempt::Attempt(Buffer bytes)
    : AttemptFacts(facts_in_block(Reader(bytes))), block(std::move(bytes)), header(header_payload) {}

void Attempt::replace_header(Bytes payload) {
  header_payload = payload;
  *this = Attempt(*this, room_bytes());
}

}  // namespace bellhop
