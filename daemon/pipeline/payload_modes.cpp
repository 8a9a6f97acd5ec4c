#include "daemon/pipeline/payload_modes.h"

#include <fmt/format.h>

#include "config/queue_plan.h"
#include "daemon/pipeline/fill_in.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/header_names.h"
#include "daemon/pipeline/stamp.h"

namespace bellhop {

std::optional<Buffer> header_without_payload(Bytes header_payload, uint64_t payload_bytes) {
  const auto header = proto::decode_content_header(header_payload);
  if (!header) return std::nullopt;
  HeaderRewrite edits(header.value(), is_claim_header);
  edits.set(payload_size_header, static_cast<int64_t>(payload_bytes));
  edits.body_bytes = 0;
  // A 1.0 worker then gets a null value, which JMS takes for any kind of message.
  if (header_text(header.value().header_fields(), claim_type_header) == amqp10_type) edits.type = amqp10_type;
  return edits.payload();
}

Bytes inline_payload_of(Bytes body) {
  return proto::framing_of(body) == proto::Framing::inlined ? body.subspan(proto::claim_prefix_bytes) : body;
}

void keep_payload_properties(proto::ContentHeader& hop, const proto::ContentHeader& input,
                             bool is_amqp10_claim) {
  set_encoded(hop, proto::content_type, input.property[proto::content_type]);
  set_encoded(hop, proto::content_encoding, input.property[proto::content_encoding]);
  constexpr std::string_view encoded_amqp10_type = "\10amqp-1.0";
  static_assert(encoded_amqp10_type.substr(1) == amqp10_type);
  if (is_amqp10_claim || has_amqp10_body(input)) set_encoded(hop, proto::type, as_bytes(encoded_amqp10_type));
}

std::string changed_body_error(std::string_view queue, config::PayloadMode mode) {
  return fmt::format(
      "PRECONDITION_FAILED - with payload: {} the hop's body must be empty{}; to send a result, set payload: "
      "change for queue '{}'",
      config::show_payload_mode(mode), mode == config::PayloadMode::read ? " or the input unchanged" : "",
      queue);
}

}  // namespace bellhop
