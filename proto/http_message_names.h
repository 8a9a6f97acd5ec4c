// The names of proto/http_message.h: which HTTP header stands for which property, and for which field of the
// headers table.
#pragma once

#include <array>
#include <string_view>

#include "proto/content_header.h"

namespace bellhop::proto {

// In the order of Property.
inline constexpr std::array<std::string_view, property_count> http_property_names{
    "Content-Type",        "Content-Encoding", "Amqp-Headers",    "Amqp-Delivery-Mode", "Amqp-Priority",
    "Amqp-Correlation-Id", "Amqp-Reply-To",    "Amqp-Expiration", "Amqp-Message-Id",    "Amqp-Timestamp",
    "Amqp-Type",           "Amqp-User-Id",     "Amqp-App-Id",     "Amqp-Cluster-Id"};

// Content type and encoding, percent-encoded: for values that HTTP's own headers cannot or should not have.
inline constexpr std::array<std::string_view, 2> encoded_content_names{"Amqp-Content-Type",
                                                                       "Amqp-Content-Encoding"};

inline constexpr std::string_view event_prefix = "ce-";
// The prefixes of CloudEvents' AMQP binding: the first is written, both are read.
inline constexpr std::string_view event_field = "cloudEvents_", event_field_old = "cloudEvents:";

inline bool is_trace_name(std::string_view name) {
  return name == "traceparent" || name == "tracestate";
}
// Of a CloudEvents attribute: lower-case letters and digits.
bool is_event_attribute(std::string_view name);

}  // namespace bellhop::proto
