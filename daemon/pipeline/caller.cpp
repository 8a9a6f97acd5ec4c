#include "daemon/pipeline/caller.h"

#include <array>
#include <utility>

#include "config/plan_header.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/reply.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/undo.h"
#include "proto/amqp10/address.h"
#include "proto/amqp10/carried_fields.h"
#include "proto/amqp10/head.h"
#include "proto/amqp10/view.h"
#include "proto/claim_frame.h"
#include "proto/json_members.h"
#include "proto/routing_slip.h"
#include "proto/stack_trace.h"
#include "proto/text.h"
#include "proto/trace_context.h"
#include "proto/utf8.h"

namespace bellhop {

namespace {

constexpr std::array<std::string_view, 5> outcome_names{"parked", "dead-lettered", "undone", "rejected",
                                                        "dropped"};

bool is_dropped_by_small_notice(std::string_view name) {
  return name != proto::traceparent_header && name != proto::amqp10::correlation_id_header &&
         name != proto::amqp10::carried_header && name != proto::amqp10::original_header;
}

// Spring's correlationKey and golevelup's X-Request-ID match an answer by a header. But Spring's converters
// would read the notice as the input's class (__TypeId__), and kombu would inflate it.
bool is_dropped_by_notice(std::string_view name) {
  return is_dropped_by_small_notice(name) &&
         (is_run_header(name) || is_dropped_by_hop(name) || name.starts_with("bellhop-") ||
          name.starts_with("x-bellhop-") || describes_body(name) || name.ends_with("TypeId__") ||
          name == "compression");
}

}  // namespace

bool asks_to_end(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, end_header);
  return field && (proto::field_integer(*field) == 1 ||
                   equals_ignoring_case(proto::field_string(*field).value_or(""), "true"));
}

std::optional<Destination> caller_at(std::string_view reply_to, bool by_exchange) {
  if (reply_to.empty()) return {};
  const auto address = reply_to.starts_with('/') ? proto::amqp10::parse_address(reply_to) : std::nullopt;
  if (address) return Destination{address->exchange, address->routing_key};
  Destination queue{"", std::string(reply_to)};
  // A direct reply's address is in base64, which has slashes.
  if (!by_exchange || is_direct(queue) || !reply_to.contains('/')) return queue;
  // Spring's older form begins with the exchange's type, as in direct://exchange/key.
  if (const size_t end = reply_to.rfind("://"); end != std::string_view::npos)
    reply_to.remove_prefix(end + 3);
  const size_t slash = std::min(reply_to.find('/'), reply_to.size());
  return Destination{std::string(reply_to.substr(0, slash)),
                     std::string(reply_to.substr(std::min(slash + 1, reply_to.size())))};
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

std::optional<Buffer> with_hidden_reply_to(Bytes header_payload) {
  auto decoded = proto::decode_content_header(header_payload);
  if (!decoded || !is_call(decoded.value().header_fields())) return {};
  HeaderRewrite hidden(decoded.value(), [](std::string_view name) {
    return name == hidden_reply_to_header || name == acemq_reply_to_header;
  });
  if (hidden.header.has(proto::reply_to))
    hidden.set(hidden_reply_to_header, hidden.header.text(proto::reply_to));
  set_encoded(hidden.header, proto::reply_to, {});
  return hidden.payload();
}

void set_answered_run(HeaderRewrite& answer, std::string_view run_id) {
  if (!run_id.empty()) answer.set(answered_run_header, proto::cut_text(run_id, UINT8_MAX));
}

Republish failure_notice(Destination caller, const proto::ContentHeader& input, const config::QueuePlan& plan,
                         const FinalFailure& failure, const RepublishOn& on) {
  using Kind = config::ErrorReply::Kind;
  const auto& [kind, name] = plan.failure_reply;
  const std::string shortened = proto::shortened_reason(failure.reason);
  const std::string_view reason = shortened;
  // Callers take an empty error for none, and a body must not look like a claim.
  const std::string_view error =
      reason.empty() || proto::framing_of(as_bytes(reason)) != proto::Framing::raw ? "failed" : reason;
  Republish notice(std::move(caller), {}, {}, is_dropped_by_notice);
  for (const proto::Property which : {proto::headers, proto::delivery_mode, proto::correlation_id})
    set_encoded(notice.header, which, input.property[which]);
  notice.set(failed_step_header, plan.step);
  notice.set(outcome_header, outcome_names[std::to_underlying(failure.outcome)]);
  set_answered_run(notice, failure.run_id.empty() ? header_text(input.header_fields(), proto::slip_id_header)
                                                  : failure.run_id);
  if (const auto id = input.text(proto::message_id); !id.empty()) notice.set(failed_message_header, id);
  notice.set(reason_header, reason);
  notice.set(acemq_error_header, error);
  if (kind == Kind::header && !proto::find_field(notice.fields, name)) notice.set(name, error);
  if (kind == Kind::json) {
    notice.set_body({}, as_bytes("{" + proto::json_quoted(name) + ":" + proto::json_quoted(error) + "}"));
    notice.set(proto::content_type, "application/json");
  } else if (kind == Kind::type) {
    notice.set_body({}, as_bytes(error));
    notice.type = name;
    notice.set(proto::content_type, "text/plain");
  }
  // A notice without the caller's own headers is better than none.
  if (!notice.fits(on)) notice.drops = is_dropped_by_small_notice;
  return notice;
}

std::optional<Destination> caller_of(const NextStop& next, const config::QueuePlan* input,
                                     std::string_view reply_to, bool by_exchange) {
  if (!next.is_finished || next.was_finished || next.pipeline == nullptr || next.is_undoing) return {};
  const auto caller_under = [&](const auto& rules) {
    return rules.answers ? caller_at(reply_to, by_exchange && rules.replies_by_exchange) : std::nullopt;
  };
  return input != nullptr && !input->step.empty() ? caller_under(*input) : caller_under(*next.pipeline);
}

}  // namespace bellhop
