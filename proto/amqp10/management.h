// Requests to RabbitMQ's /management node, and its responses: HTTP's methods, paths and status codes in the
// properties of a message, with a value as its body.
#pragma once

#include "proto/amqp10/value.h"
#include "proto/result.h"

namespace bellhop::proto::amqp10 {

// Borrows from the message.
struct ManagementMessage {
  std::string_view subject;  // a request's method, a response's status code
  std::string_view path;     // of a request
  Value body;                // mostly a map; an error's text
  Value id;                  // of a request
};

// Appends the sections of a request, such as PUT /queues/Q. The names in `path` are percent-encoded.
void put_management_request(Buffer& out, uint64_t id, std::string_view method, std::string_view path,
                            const Value& body = {});
// Appends the sections of the response 204.
void put_no_content(Buffer& out, const Value& request_id);
// Reads the whole payload of a request or a response.
Result<ManagementMessage> decode_management_message(Bytes payload);

}  // namespace bellhop::proto::amqp10
