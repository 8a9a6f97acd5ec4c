#include "daemon/pipeline/replayed.h"

#include <algorithm>

#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/sent_time.h"
#include "daemon/pipeline/undo.h"
#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

namespace {

bool is_cc(std::string_view name) {
  return name == "CC" || name == "BCC" || name == cc_header || name == bcc_header;
}

// Everything that is written anew, or that belongs to the failure which is over.
bool keep_in_replay(const Replay& replay, std::string_view name) {
  if (!replay.new_slip.empty() && is_slip_companion(name)) return false;
  return !is_death_header(name) && !is_delivery_header(name) && !is_cc(name) && name != error_header &&
         name != park_cause_header && name != attempt_header && name != expiration_header &&
         name != user_id_header && name != routing_key_header && name != replayed_from_header &&
         name != replayed_at_header && name != replay_count_header && !is_retry_header(name) &&
         name != sent_at_header;
}

// What replayed_header finds among the fields.
struct Found {
  int64_t replays = 0;
  bool has_attempt = false;
  std::string_view expiration, user_id;
};

Found take_fields(Bytes header_fields, bool without_cc, Buffer& fields) {
  Found out;
  proto::TableCursor cursor(header_fields);
  while (const auto field = cursor.next()) {
    const std::string_view name = field->name;
    // As in a park, the header replaces its older stand-in. AMQP 1.0 allows no name twice.
    if ((name == cc_header && proto::find_field(header_fields, "CC")) ||
        (name == bcc_header && proto::find_field(header_fields, "BCC")))
      continue;
    const bool stays_aside = without_cc || field->type != 'A';  // the broker refuses any other type
    if (name == "CC" || name == cc_header) put_renamed(fields, stays_aside ? cc_header : "CC", *field);
    if (name == "BCC" || name == bcc_header) put_renamed(fields, stays_aside ? bcc_header : "BCC", *field);
    if (name == attempt_header) out.has_attempt = true;
    if (name == expiration_header) out.expiration = proto::field_string(*field).value_or(std::string_view{});
    if (name == user_id_header) out.user_id = proto::field_string(*field).value_or(std::string_view{});
    if (name == replay_count_header) out.replays = proto::field_integer(*field).value_or(0);
  }
  return out;
}

}  // namespace

bool has_cc(Bytes header_fields) {
  proto::TableCursor cursor(header_fields);
  while (const auto field = cursor.next()) {
    if (is_cc(field->name)) return true;
  }
  return false;
}

std::optional<Buffer> replayed_header(Bytes header_payload, const Replay& replay, size_t frame_bytes_max) {
  auto decoded = proto::decode_content_header(header_payload);
  if (!decoded) return std::nullopt;
  const proto::ContentHeader& header = decoded.value();
  HeaderRewrite edits(header, [&replay](std::string_view name) { return !keep_in_replay(replay, name); });
  Buffer& fields = edits.fields;
  const Found found = take_fields(header.header_fields(), replay.without_cc, fields);
  if (!found.expiration.empty() && !header.has(proto::expiration))
    edits.set(proto::expiration, found.expiration);
  // A broker refuses another user's name than the connection's own.
  std::string_view theirs = header.has(proto::user_id) ? header.text(proto::user_id) : found.user_id;
  if (!theirs.empty() && theirs == replay.broker_user) {
    edits.set(proto::user_id, theirs);
  } else if (!theirs.empty()) {
    edits.drop_user_id = true;
    proto::put_field(fields, user_id_header, theirs);
  }
  if (found.has_attempt) proto::put_field(fields, attempt_header, int64_t{1});
  put(fields, replay.new_slip);
  const size_t without_stamps = fields.size();
  proto::put_field(fields, replayed_from_header, replay.from_queue);
  proto::put_field(fields, replayed_at_header, replay.at);
  proto::put_field(fields, replay_count_header, std::max<int64_t>(found.replays, 0) + 1);
  if (auto out = edits.payload(frame_bytes_max)) return out;
  fields.resize(without_stamps);
  return edits.payload(frame_bytes_max);
}

std::optional<Buffer> copied_header(Bytes header_payload, std::string_view broker_user,
                                    size_t frame_bytes_max) {
  const auto header = proto::decode_content_header(header_payload);
  if (!header) return std::nullopt;
  HeaderRewrite copy(header.value(), [](std::string_view name) {
    return is_delivery_header(name) || name == "CC" || name == "BCC";
  });
  rename_for_publishing(copy, broker_user);
  return copy.payload(frame_bytes_max);
}

}  // namespace bellhop
