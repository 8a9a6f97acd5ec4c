// Retry: what a message looks like while it waits, when it is delivered again, and as a dead letter
// (docs/wire-format.md, "Retry"). Pure.
//
//     delivery ─► attempt_of ─► the worker fails ─► put_retry ─► wait queue ─► return exchange ─► delivery
//                                      └──────────► put_dead_letter ─► Q.dlq
#pragma once

#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/pipeline/header_names.h"
#include "proto/bytes.h"

namespace bellhop {

// Like bellhop.next, these exist only in bellhop.
inline constexpr std::string_view retry_exchange = "bellhop.retry";
inline constexpr std::string_view fail_exchange = "bellhop.fail";

// What a wait carries besides its attempt. Times are since 1970; 0: not said.
struct WaitFacts {
  int64_t due_at_ms = 0;         // when the wait should end
  int64_t expires_at_ms = 0;     // the message's expiration, counted from its first delivery
  bool follows_loss = false;     // the attempt before it lost its worker
  bool is_suspect = false;       // this attempt has lost a worker once
  int64_t unstored_replies = 0;  // of this attempt, in a row
  bool is_from_batch = false;    // it has once been nacked together with others
};

// The table bellhop-retry, as views into the header.
struct RetryNote {
  std::string_view queue, exchange, routing_key, reason;
  int64_t attempt = 0;  // the one that it waits for
  Bytes set_aside;      // encoded: the message's own headers of the names that the wait writes
  WaitFacts wait = {};
};
// Nothing: there is none, or it cannot be read.
std::optional<RetryNote> retry_note_in(Bytes fields);

// A delivery without the traces of its wait.
struct Attempt {
  std::string queue;
  std::string exchange, routing_key;  // as the message first came to the queue
  Buffer header;                      // the content header's payload. A claim is still a claim
  int64_t number = 1;
  std::string last_reason = {};  // the latest that a worker gave for an earlier attempt
  bool has_waited = false;       // it has come back from a wait just now
  WaitFacts wait = {};
};

// Of any delivery from `queue`. bellhop-retry counts only if it names that queue and the message came through
// the queue's return exchange, because consumers copy headers onto other messages. Then the header gets back
// what put_retry took from it, x-acemq-attempt, and outside an undo the last reason as bellhop-reason.
// A retry that the broker has dead-lettered since loses the traces of its wait too, and gets its own deaths
// back.
Attempt attempt_of(std::string_view queue, std::string_view exchange, std::string_view routing_key,
                   Bytes header_payload);
// Cheap. False: the header has no bellhop-retry.
inline bool mentions_retry(Bytes header_payload) {
  return memmem(header_payload.data(), header_payload.size(), retry_header.data(), retry_header.size()) !=
         nullptr;
}
// The header with x-acemq-attempt 1, for a first delivery. Nothing: it has an x-acemq-attempt, which is the
// application's count and stays, or it cannot be read.
std::optional<Buffer> with_first_attempt(Bytes header_payload);

// The channel on which a message is published again.
struct RepublishOn {
  uint16_t channel = 0;
  std::string_view broker_user;  // whom the broker takes the connection for
  size_t frame_bytes_max = 0;
};

// The exchange of a wait queue, or without a delay the return exchange.
std::string retry_exchange_of(std::string_view queue, uint32_t delay_ms);

// The put_ functions append a mandatory publish and its header frame. The body's frames, as the broker sent
// them, are the caller's to append. False, and nothing appended: the header is malformed or does not fit.

// To retry_exchange_of(). It comes back as attempt `next_number`. `reason`
// may be empty. Where the header is too large it goes without x-bellhop-retry, and then without the message's
// earlier deaths and the reason.
bool put_retry(Buffer& out, const RepublishOn& on, const Attempt& attempt, uint32_t delay_ms,
               int64_t next_number, std::string_view reason, const WaitFacts& facts = {});
// To the queue config::dead_letter_queue_of(queue), as a park with `error` in x-acemq-error.
bool put_dead_letter(Buffer& out, const RepublishOn& on, const Attempt& attempt, std::string_view error);
// To the same queue through `exchange`, as the broker dead-letters a rejected message. RabbitMQ writes
// x-last-death-* from 3.13 on.
bool put_rejected(Buffer& out, const RepublishOn& on, const Attempt& attempt, std::string_view exchange,
                  int64_t now_s, bool with_last_death);

// "exhausted 4 attempts: <reason>". Without `reason` the last one that was given, if any.
std::string exhausted_error(const Attempt& attempt, std::string_view reason);

}  // namespace bellhop
