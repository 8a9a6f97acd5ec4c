#include "proto/amqp10/management.h"

#include "proto/amqp10/composite.h"

namespace bellhop::proto::amqp10 {

void put_management_request(Buffer& out, uint64_t id, std::string_view method, std::string_view path,
                            const Value& body) {
  Composite properties{Descriptor::properties};
  properties[Properties::message_id] = ulong_value(id);
  properties[Properties::to] = string_value(path);
  properties[Properties::subject] = string_value(method);
  properties[Properties::reply_to] = string_value("$me");
  put_composite(out, properties);
  put_descriptor(out, Descriptor::value);
  put_value(out, body);
}

void put_no_content(Buffer& out, const Value& request_id) {
  Composite properties{Descriptor::properties};
  properties[Properties::subject] = string_value("204");
  properties[Properties::correlation_id] = request_id;
  put_composite(out, properties);
  put_descriptor(out, Descriptor::application_properties);
  put_map(out, {{string_value("http:response"), string_value("1.1")}});
  put_descriptor(out, Descriptor::value);
  put_value(out, {});
}

Result<ManagementMessage> decode_management_message(Bytes payload) {
  ManagementMessage message;
  while (!payload.empty()) {
    Value section;
    if (!take_value(payload, section) || !is_well_formed(section) ||
        descriptor_of(section) == Descriptor::unknown)
      return Error{"a management message has a malformed section"};
    if (descriptor_of(section) == Descriptor::value) message.body = described_of(section).value;
    if (descriptor_of(section) != Descriptor::properties) continue;
    const Composite properties = composite_of(section);
    message.id = properties[Properties::message_id];
    message.path = properties.text(Properties::to);
    message.subject = properties.text(Properties::subject);
  }
  if (message.subject.empty()) return Error{"a management message has no subject"};
  return message;
}

}  // namespace bellhop::proto::amqp10
