#include "daemon/amqp10/private_requests.h"

#include <algorithm>

#include "daemon/broker/reply_texts.h"
#include "proto/amqp10/field_values.h"
#include "proto/method.h"
#include "proto/percent.h"

namespace bellhop::amqp10 {

namespace {

// The octet of bits stands before the table of arguments.
bool has_bit(const proto::TopologyMethod& method, unsigned bit) {
  return (method.payload[method.payload.size() - method.arguments.size() - 5] >> bit & 1U) != 0;
}

}  // namespace

Refusal refusal_of(uint16_t code, std::string_view description) {
  using namespace proto::reply;
  const char* const name = code == access_refused        ? "ACCESS_REFUSED"
                           : code == not_found           ? "NOT_FOUND"
                           : code == resource_locked     ? "RESOURCE_LOCKED"
                           : code == precondition_failed ? "PRECONDITION_FAILED"
                                                         : "INTERNAL_ERROR";
  return {code, std::string(name).append(" - ").append(description)};
}

Buffer management_request(uint64_t id, const proto::TopologyMethod& method) {
  const auto text = [](std::string_view each) { return v1::string_value(each); };
  const std::string name = proto::percent_encoded(method.name);
  Buffer arguments, body, out;
  v1::put_table_as_map(arguments, method.arguments);
  const v1::Pair with_arguments{text("arguments"), v1::encoded_value(arguments)};
  if (method.number == proto::method::queue_bind) {
    v1::put_map(body, {{text("source"), text(method.source)},
                       {text("destination_queue"), text(method.name)},
                       {text("binding_key"), text(method.key)},
                       with_arguments});
    v1::put_management_request(out, id, "POST", "/bindings", v1::encoded_value(body));
  } else if (method.number == proto::method::exchange_declare) {
    v1::put_map(body, {{text("type"), text(method.key)},
                       {text("durable"), boolean_value(has_bit(method, 1))},
                       {text("auto_delete"), boolean_value(has_bit(method, 2))},
                       {text("internal"), boolean_value(has_bit(method, 3))},
                       with_arguments});
    v1::put_management_request(out, id, "PUT", "/exchanges/" + name, v1::encoded_value(body));
  } else if (method.passive) {
    v1::put_management_request(out, id, "GET", "/queues/" + name);
  } else {
    v1::put_map(body, {{text("durable"), boolean_value(has_bit(method, 1))},
                       {text("exclusive"), boolean_value(method.exclusive)},
                       {text("auto_delete"), boolean_value(has_bit(method, 3))},
                       with_arguments});
    v1::put_management_request(out, id, "PUT", "/queues/" + name, v1::encoded_value(body));
  }
  return out;
}

std::optional<Refusal> refusal_in(const v1::ManagementMessage& response,
                                  const proto::TopologyMethod& method) {
  using namespace proto::reply;
  const std::string_view status = response.subject, text = response.body.text();
  if (status.starts_with('2')) return std::nullopt;
  if (status == "404") return refusal_of(not_found, "no queue '" + method.name + "'");
  if (status == "403") return refusal_of(access_refused, text);
  if (status.starts_with('5')) return refusal_of(internal_error, text);
  if (status == "400" && says_exclusive(text)) return refusal_of(resource_locked, text);
  return refusal_of(status == "400" && says_missing_or_down(text) ? not_found : precondition_failed, text);
}

void put_success(Buffer& out, uint16_t channel, const v1::ManagementMessage& response,
                 const proto::TopologyMethod& method) {
  proto::put_declaration_ok(out, channel, method);
  if (method.number != proto::method::queue_declare) return;
  // The frame ends with the counts of messages and of consumers.
  const auto count_of = [&response](std::string_view key) {
    const uint64_t count = v1::find_in_map(response.body, key).as_unsigned().value_or(0);
    return static_cast<uint32_t>(std::min<uint64_t>(count, UINT32_MAX));
  };
  store_u32(out.data() + out.size() - 9, count_of("message_count"));
  store_u32(out.data() + out.size() - 5, count_of("consumer_count"));
}

}  // namespace bellhop::amqp10
