// Park: what a message that can never be delivered looks like in its queue's `.parked` queue
// (docs/wire-format.md, "Parked message"). Pure.
#pragma once

#include <optional>
#include <string>

#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/republish.h"

namespace bellhop {

// The names of headers in which a broker says how a message died: x-death, x-first-death-*, x-last-death-*.
bool is_death_header(std::string_view name);

// What is read from such a queue was parked before: it is known by the queue's name alone, since the error
// header stays on a message that was moved back to its queue.
bool is_parked_queue(std::string_view queue);

// <queue>.parked; exclusive and server-named queues (and an unknown one) park in bellhop.parked, and so does
// what was read from a parked queue and forgotten by the broker: back in its own its consumer would get it
// once more.
std::string parked_queue_of(std::string_view queue, bool is_exclusive);

// Whether a park of it can be written at all: its headers can be read to their end.
bool is_parkable(Bytes header_payload);

// The value of bellhop-park-cause for a message whose store was unavailable, and how its reason begins.
inline constexpr std::string_view store_outage_cause = "store unavailable";

// Whether bellhop has parked it for that cause. A worker can give any reason, so the reason alone proves
// nothing. Nor does the header: a shovel leaves it on the message, and 0.14.0 does when it parks that again.
bool is_parked_by_store_outage(Bytes header_fields);

enum class ParkCause : uint8_t { other, store_outage };

// Makes a park of a message that is addressed to its parked queue. Without a `reason`, or the `routing_key`
// that a replay restores, the message keeps the one that it has, and its cause with its reason. A header that
// is too large gets a shorter reason, and then loses its deaths, its claim headers, and at last the reason,
// the cause and the routing key.
Republish park_of(Republish message, std::string_view reason, const RepublishOn& on,
                  std::optional<std::string_view> routing_key = {}, ParkCause cause = ParkCause::other);

}  // namespace bellhop
