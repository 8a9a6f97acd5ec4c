#include "daemon/pipeline/caller.h"

#include "config/plan_header.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/payload_modes.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "proto/amqp10/address.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/amqp10/head.h"
#include "proto/amqp10/view.h"
#include "proto/routing_slip.h"
#include "proto/text.h"
#include "proto/trace_context.h"

namespace bellhop {

bool asks_to_end(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, end_header);
  return field && (proto::field_integer(*field) == 1 ||
                   equals_ignoring_case(proto::field_string(*field).value_or(""), "true"));
}

std::optional<Destination> caller_at(std::string_view reply_to) {
  if (reply_to.empty()) return {};
  const auto address = reply_to.starts_with('/') ? proto::amqp10::parse_address(reply_to) : std::nullopt;
  return address ? Destination{address->exchange, address->routing_key}
                 : Destination{"", std::string(reply_to)};
}

bool is_direct(const Destination& caller) {
  return caller.exchange.empty() && caller.routing_key.starts_with("amq.rabbitmq.reply-to.");
}

bool is_call(Bytes header_fields) {
  return config::plans_reply(header_fields) || !carries_slip(header_fields);
}

bool is_run_header(std::string_view name) {
  return name.starts_with(proto::slip_route_header) || is_slip_companion(name) || name == sent_at_header;
}

void keep_correlation_type(Buffer& fields, const proto::ContentHeader& hop,
                           const proto::ContentHeader& input) {
  if (hop.has(proto::correlation_id)) return;
  if (const auto carried = proto::find_field(input.header_fields(), proto::amqp10::carried_header))
    put(fields, carried->raw);
}

bool put_failure_notice(Buffer& out, uint16_t channel, const proto::ContentHeader& input,
                        std::string_view step, std::string_view reason, size_t frame_bytes_max) {
  proto::ContentHeader notice;
  for (const proto::Property which : {proto::headers, proto::delivery_mode, proto::correlation_id})
    set_encoded(notice, which, input.property[which]);
  Buffer fields;
  proto::put_field(fields, failed_step_header, step);
  proto::put_field(fields, reason_header, cut_text(reason, error_reason_bytes_max));
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void*, std::string_view name) {
    return name == proto::traceparent_header || name == proto::amqp10::correlation_id_header ||
           name == proto::amqp10::carried_header || name == proto::amqp10::original_header;
  };
  return proto::put_content_header(out, channel, notice, edits, frame_bytes_max);
}

std::optional<Destination> caller_of(const NextStop& next, const config::QueuePlan* input,
                                     std::string_view reply_to) {
  if (!next.is_finished || next.was_finished || next.pipeline == nullptr || is_undo(next.fields)) return {};
  const bool answers = input != nullptr && !input->step.empty() ? input->answers : next.pipeline->answers;
  return answers ? caller_at(reply_to) : std::nullopt;
}

}  // namespace bellhop
