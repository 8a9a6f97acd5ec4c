#include "daemon/pipeline/park.h"

#include "config/queue_names.h"
#include "daemon/pipeline/stamp.h"
#include "proto/stack_trace.h"

namespace bellhop {

namespace {

using config::parked_suffix;

// A park takes the first of these forms that fits a frame.
struct Form {
  size_t reason_bytes;  // 0: no reason
  bool with_deaths, with_claim_headers;
};
constexpr Form forms[] = {{proto::reason_bytes_max, true, true},
                          {100, true, true},
                          {100, false, true},
                          {100, false, false},
                          {0, false, false}};

}  // namespace

bool is_death_header(std::string_view name) {
  return name == "x-death" || name.starts_with("x-first-death-") || name.starts_with("x-last-death-");
}

bool is_parked_queue(std::string_view queue) {
  return queue.ends_with(parked_suffix);
}

std::string parked_queue_of(std::string_view queue, bool is_exclusive) {
  if (queue.empty() || is_exclusive || queue.starts_with("amq.") || is_parked_queue(queue) ||
      queue.size() + parked_suffix.size() > 255)
    return "bellhop.parked";
  return std::string(queue) + std::string(parked_suffix);
}

bool is_parkable(Bytes header_payload) {
  auto header = proto::decode_content_header(header_payload);
  return header && proto::table_is_well_formed(header.value().header_fields());
}

bool is_parked_by_store_outage(Bytes header_fields) {
  return header_text(header_fields, park_cause_header) == store_outage_cause &&
         header_text(header_fields, error_header).starts_with(store_outage_cause);
}

Republish park_of(Republish message, std::string_view reason, const RepublishOn& on,
                  std::optional<std::string_view> routing_key, ParkCause cause) {
  const Bytes table = message.header.header_fields();
  if (const auto had = proto::find_field(table, routing_key_header); had && !routing_key)
    routing_key = proto::field_string(*had);
  if (routing_key && std::string(*routing_key).append(parked_suffix) == message.to.routing_key)
    routing_key.reset();
  rename_for_waiting(message, on.broker_user);
  message.delivery_mode = uint8_t{2};
  // Nothing else tells a claim's type, and it counts only with the key.
  const bool has_claim_type = message.drop_type || proto::find_field(table, claim_type_header);
  const Buffer added = message.fields;
  const NameTest dropped = message.drops;
  for (const Form& form : forms) {
    const auto keeps = [form, has_claim_type, has_new_reason = !reason.empty()](std::string_view name) {
      if (name == error_header) return form.reason_bytes != 0;
      if (name == park_cause_header) return form.reason_bytes != 0 && !has_new_reason;
      if (is_death_header(name)) return form.with_deaths;
      if (has_claim_type && (name == claim_type_header || name == claim_key_header)) return true;
      if (is_claim_header(name)) return form.with_claim_headers;
      return name != "CC" && name != "BCC" && name != routing_key_header;
    };
    message.drops = [keeps, dropped](std::string_view name) {
      return !keeps(name) || (dropped && dropped(name));
    };
    message.fields = fields_named(added, keeps);
    if (!reason.empty() && form.reason_bytes != 0) {
      message.set(error_header, proto::shortened_reason(reason, form.reason_bytes));
      if (cause == ParkCause::store_outage) message.set(park_cause_header, store_outage_cause);
    }
    if (routing_key && form.reason_bytes != 0) message.set(routing_key_header, *routing_key);
    if (message.fits(on)) break;
  }
  return message;
}

}  // namespace bellhop
