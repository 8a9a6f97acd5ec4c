// Frames that ask a broker something and change nothing there.
#pragma once

#include <cstdint>
#include <string_view>

#include "proto/bytes.h"

namespace bellhop::proto {

// channel.flow or channel.flow-ok (`number`) with `active` set, which a channel is anyway.
void put_flow_active(Buffer& out, uint32_t number, uint16_t channel);

// Uses a quorum queue as a consumer would, and leaves its messages there. Only that renews it, and tells
// whether it runs. Returns the method of the one answer, for which basic.get-empty may stand.
uint32_t put_queue_touch(Buffer& out, uint16_t channel, const std::string& queue, int broker_major);

// A publish that RabbitMQ can only refuse, by closing the channel: with 403 if the user may not write to the
// exchange, else with 404 if it is not there, else with 406 because its expiration is no number.
// The caller appends the frames of `body_bytes`.
void put_refused_publish(Buffer& out, uint16_t channel, std::string_view exchange,
                         std::string_view routing_key = {}, uint32_t body_bytes = 0);

// An empty message without a routing key, for which a direct exchange has no queue. It gets 403 if the
// user may not write there.
void put_publish_to_no_queue(Buffer& out, uint16_t channel, std::string_view exchange);

}  // namespace bellhop::proto
