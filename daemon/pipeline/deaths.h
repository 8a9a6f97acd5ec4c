// How often, where and why a message died: the header x-death, in which RabbitMQ counts dead-letterings, the
// newest first. And how often it came back: x-delivery-count. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/bytes.h"

namespace bellhop {

struct Death {
  std::string queue, reason;  // rejected, expired, maxlen, delivery_limit
  int64_t count = 1;
  std::string exchange;  // to which it was published before
  std::vector<std::string> routing_keys;
  int64_t first_at_s = 0;  // epoch; 0: not said
};

// What cannot be read is left out.
std::vector<Death> deaths_of(Bytes header_fields);
// These two append x-death, x-first-death-* and x-last-death-*, in place of those in `header_fields`. Deaths
// of one queue and reason are one entry, whose counts add up.
//
// With one more death. `expiration` is the message's, and may be empty.
void put_deaths_with(Buffer& out, Bytes header_fields, const Death& death, std::string_view expiration,
                     bool with_last);
// Of a retry of `queue` that has died since its wait: without the wait, and with the deaths that `set_aside`
// kept from before. `exchange` is the one that the return exchange stood for. False, and nothing appended: no
// such wait.
bool put_deaths_without_wait(Buffer& out, Bytes header_fields, Bytes set_aside, std::string_view queue,
                             std::string_view exchange);

// How often the message came back to its quorum queue already. 0: other queues do not count.
// `redelivered` is the delivery's flag: on a first delivery the header is the publisher's.
int64_t delivery_count_of(Bytes header_fields, bool redelivered);
// The headers that a queue puts on one delivery. They say nothing about the message in another queue.
bool is_delivery_header(std::string_view name);

}  // namespace bellhop
