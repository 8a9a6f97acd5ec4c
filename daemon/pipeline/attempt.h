// Attempt is one delivery of a message, parsed once. Its views point into one block, which a scratch file can
// take as it is:
//
//   number u32 | queue, exchange, routing key shortstr | last reason longstr | content header longstr | body
#pragma once

#include "daemon/pipeline/known_fields.h"

namespace bellhop {

// What a wait carries besides its attempt. Times are since 1970; 0: not said.
struct WaitFacts {
  int64_t due_at_ms = 0;         // when the wait should end
  int64_t expires_at_ms = 0;     // the message's expiration, counted from its first delivery
  bool follows_loss = false;     // the attempt before it lost its worker
  bool is_suspect = false;       // this attempt has lost a worker once
  int64_t unstored_replies = 0;  // of this attempt, in a row
  bool is_from_batch = false;    // it has once been nacked together with others
};

struct AttemptFacts {
  std::string_view queue, exchange, routing_key;  // as the message first came to the queue
  Bytes header_payload;                           // a claim is still a claim
  int64_t number = 1;
  std::string_view last_reason = {};  // the latest that a worker gave for an earlier attempt
  // These two are known only at the arrival.
  bool has_waited = false;
  WaitFacts wait = {};
};

struct Attempt : AttemptFacts {
  // Copies the facts into a new block, and leaves room for so much of a body.
  explicit Attempt(const AttemptFacts& facts, size_t room_bytes = 0);
  // Precondition: `bytes` were the block of an Attempt.
  explicit Attempt(Buffer bytes);
  Attempt(Attempt&&) = default;
  Attempt& operator=(Attempt&&) = default;

  // The body as the broker sent it: raw, inline or a claim.
  Bytes body() const { return {header_payload.data() + header_payload.size(), block.data() + block.size()}; }
  size_t room_bytes() const { return block.capacity() - block.size(); }
  // Parses another header in place of its own. Precondition: it has no body yet.
  void replace_header(Bytes payload);

  Buffer block;  // it must not outgrow its room
  ParsedHeader header;
};

}  // namespace bellhop
