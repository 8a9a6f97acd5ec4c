#include "daemon/pipeline/retry.h"

#include <algorithm>

#include "config/queue_names.h"
#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/park.h"
#include "daemon/pipeline/undo.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/stack_trace.h"

namespace bellhop {

namespace {

constexpr size_t name_bytes_max = 255;
constexpr int64_t attempt_max = 1'000'000;  // leaves room to count on, whatever a header says

int64_t time_in(const proto::Field& field) {
  return std::max<int64_t>(proto::field_integer(field).value_or(0), 0);
}

bool is_stand_in(std::string_view name) {
  return name == expiration_header || name == user_id_header || name == cc_header || name == bcc_header;
}

// The wait writes headers of these names itself, so the message's own travel inside bellhop-retry. RabbitMQ
// 3.10 would also take an x-death of an earlier wait for a cycle, and drop the message.
bool is_set_aside(std::string_view name) {
  return is_death_header(name) || is_stand_in(name);
}

void put_retry_note(Buffer& fields, const RetryNote& note, bool with_annotation) {
  Buffer table;
  proto::put_field(table, "queue", note.queue);
  proto::put_field(table, "attempt", note.attempt);
  proto::put_field(table, "exchange", note.exchange);
  proto::put_field(table, "routing-key", note.routing_key);
  if (note.wait.due_at_ms != 0) proto::put_field(table, "due-at", note.wait.due_at_ms);
  if (note.wait.expires_at_ms != 0) proto::put_field(table, "expires-at", note.wait.expires_at_ms);
  if (note.wait.follows_loss) proto::put_field(table, "lost", int64_t{1});
  if (note.wait.is_suspect) proto::put_field(table, "suspect", int64_t{1});
  if (note.wait.unstored_replies != 0) proto::put_field(table, "unstored", note.wait.unstored_replies);
  if (note.wait.is_from_batch) proto::put_field(table, "batch", int64_t{1});
  if (!note.reason.empty()) proto::put_field(table, "reason", note.reason);
  if (!note.set_aside.empty()) proto::put_table_field(table, "headers", note.set_aside);
  proto::put_table_field(fields, retry_header, table);
  if (with_annotation) proto::put_table_field(fields, retry_annotation, table);
}

std::optional<Buffer> restored_header(proto::ContentHeader header, const RetryNote& note) {
  const Bytes waited = header.header_fields();
  Buffer fields = fields_named(note.set_aside, is_set_aside);
  Buffer expiration, user_id;
  proto::TableCursor cursor(waited);
  while (const auto field = cursor.next()) {
    const std::string_view text = proto::field_string(*field).value_or(std::string_view{});
    if (field->name == cc_header) put_renamed(fields, "CC", *field);
    if (field->name == bcc_header) put_renamed(fields, "BCC", *field);
    if (field->name == expiration_header) set_property(header, proto::expiration, text, expiration);
    if (field->name == user_id_header) set_property(header, proto::user_id, text, user_id);
  }
  proto::put_field(fields, attempt_header, note.attempt);
  const bool shows_reason = !note.reason.empty() && !is_undo(waited);
  if (shows_reason) proto::put_field(fields, reason_header, note.reason);
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void* replaces_reason, std::string_view name) {
    if (name == reason_header) return !*static_cast<const bool*>(replaces_reason);
    return !is_set_aside(name) && !is_retry_header(name) && name != attempt_header;
  };
  edits.keep_context = &shows_reason;
  return edited_header(header, edits, proto::broker_header_frame_bytes_max);
}

// The broker drops the expiration of a dead letter, and its CC and BCC are spent. Nothing: it has not waited.
std::optional<Buffer> without_old_wait(proto::ContentHeader header, const RetryNote& note) {
  const Bytes died = header.header_fields();
  Buffer fields = fields_named(note.set_aside, is_stand_in), user_id;
  if (!put_deaths_without_wait(fields, died, note.set_aside, note.queue, note.exchange)) return std::nullopt;
  if (const auto user = header_text(died, user_id_header); !user.empty() && user.size() <= name_bytes_max)
    set_property(header, proto::user_id, user, user_id);
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void*, std::string_view name) {
    return !is_set_aside(name) && !is_retry_header(name);
  };
  return edited_header(header, edits, proto::broker_header_frame_bytes_max);
}

std::optional<Buffer> with_resent_attempt(const proto::ContentHeader& header, int64_t& number) {
  const auto field = proto::find_field(header.header_fields(), resent_attempt_header);
  if (!field) return {};
  number = std::clamp<int64_t>(proto::field_integer(*field).value_or(1), 1, attempt_max);
  const auto own = proto::find_field(header.header_fields(), attempt_header);
  Buffer fields;
  proto::put_field(fields, attempt_header,
                   std::max(number, own ? proto::field_integer(*own).value_or(1) : 1));
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void*, std::string_view name) {
    return !is_retry_header(name) && name != attempt_header;
  };
  return edited_header(header, edits, proto::broker_header_frame_bytes_max);
}

bool keep_in_wait(const void*, std::string_view name) {
  return !is_set_aside(name) && !is_delivery_header(name) && !is_retry_header(name) &&
         name != attempt_header && name != "CC" && name != "BCC";
}

}  // namespace

std::optional<RetryNote> retry_note_in(Bytes fields) {
  auto table = proto::find_field(fields, retry_header);
  if (!table) table = proto::find_field(fields, retry_annotation);
  if (!table || table->type != 'F') return std::nullopt;
  RetryNote note;
  proto::TableCursor cursor(table->value.subspan(4));
  while (const auto field = cursor.next()) {
    const std::string_view text = proto::field_string(*field).value_or(std::string_view{});
    if (field->name == "queue") note.queue = text;
    if (field->name == "exchange") note.exchange = text;
    if (field->name == "routing-key") note.routing_key = text;
    if (field->name == "reason") note.reason = text;
    if (field->name == "attempt") note.attempt = proto::field_integer(*field).value_or(0);
    if (field->name == "due-at") note.wait.due_at_ms = time_in(*field);
    if (field->name == "expires-at") note.wait.expires_at_ms = time_in(*field);
    if (field->name == "lost") note.wait.follows_loss = proto::field_integer(*field).value_or(0) != 0;
    if (field->name == "suspect") note.wait.is_suspect = proto::field_integer(*field).value_or(0) != 0;
    if (field->name == "unstored") note.wait.unstored_replies = time_in(*field);
    if (field->name == "batch") note.wait.is_from_batch = proto::field_integer(*field).value_or(0) != 0;
    if (field->name == "headers" && field->type == 'F') note.set_aside = field->value.subspan(4);
  }
  if (note.attempt < 1 || note.attempt > attempt_max || note.exchange.size() > name_bytes_max ||
      note.routing_key.size() > name_bytes_max)
    return std::nullopt;
  return note;
}

Attempt attempt_of(std::string_view queue, std::string_view exchange, std::string_view routing_key,
                   Bytes header_payload) {
  const auto header = header_payload.empty() ? Result<proto::ContentHeader>(Error{})
                                             : proto::decode_content_header(header_payload);
  const auto note = header ? retry_note_in(header.value().header_fields()) : std::nullopt;
  std::optional<Buffer> restored;
  int64_t number = 1;
  if (header && !note) {
    restored = with_resent_attempt(header.value(), number);
  } else if (note && !config::is_return_exchange_of(exchange, queue)) {
    restored = without_old_wait(header.value(), *note);
  } else if (note && note->queue == queue && (restored = restored_header(header.value(), *note))) {
    return {std::string(queue),
            std::string(note->exchange),
            std::string(note->routing_key),
            std::move(*restored),
            note->attempt,
            std::string(note->reason),
            true,
            note->wait};
  }
  return {std::string(queue), std::string(exchange), std::string(routing_key),
          restored ? std::move(*restored) : Buffer(header_payload.begin(), header_payload.end()), number};
}

std::optional<Buffer> with_first_attempt(Bytes header_payload) {
  const auto header = proto::decode_content_header(header_payload);
  if (!header) return std::nullopt;
  const Bytes own = header.value().header_fields();
  if (proto::find_field(own, attempt_header) || !proto::table_is_well_formed(own)) return std::nullopt;
  Buffer fields;
  proto::put_field(fields, attempt_header, int64_t{1});
  proto::HeaderEdits edits;
  edits.append = fields;
  return edited_header(header.value(), edits, proto::broker_header_frame_bytes_max);
}

std::string retry_exchange_of(std::string_view queue, uint32_t delay_ms) {
  return delay_ms == 0 ? config::return_exchange_of(queue) : config::wait_queue_of(queue, delay_ms);
}

bool put_retry(Buffer& out, const RepublishOn& on, const Attempt& attempt, uint32_t delay_ms,
               int64_t next_number, std::string_view reason, const WaitFacts& facts) {
  const auto header = proto::decode_content_header(attempt.header);
  if (!header) return false;
  Buffer renamed;
  proto::HeaderEdits edits;
  rename_for_waiting(renamed, edits, header.value(), on.broker_user);
  edits.keep = keep_in_wait;
  const std::string last_reason =
      proto::shortened_reason(reason.empty() ? std::string_view(attempt.last_reason) : reason);
  const size_t before = out.size();
  const std::string wait = retry_exchange_of(attempt.queue, delay_ms);
  proto::put_publish(out, on.channel, {wait, attempt.routing_key, true, false});
  for (const auto& [is_whole, with_annotation] : {std::pair{true, true}, {true, false}, {false, false}}) {
    const Buffer set_aside =
        fields_named(header.value().header_fields(), is_whole ? is_set_aside : is_stand_in);
    Buffer fields = renamed;
    put_retry_note(
        fields,
        {attempt.queue, attempt.exchange, attempt.routing_key,
         is_whole ? std::string_view(last_reason) : std::string_view{}, next_number, set_aside, facts},
        with_annotation);
    edits.append = fields;
    if (proto::put_content_header(out, on.channel, header.value(), edits, on.frame_bytes_max)) return true;
  }
  out.resize(before);
  return false;
}

bool put_dead_letter(Buffer& out, const RepublishOn& on, const Attempt& attempt, std::string_view error) {
  const auto header = proto::decode_content_header(attempt.header);
  if (!header) return false;
  // An undo's reason is why the run failed. Any other is an earlier attempt's.
  const bool keeps_reason = is_undo(header.value().header_fields());
  Buffer fields;
  proto::put_field(fields, attempt_header, attempt.number);
  proto::HeaderEdits edits;
  edits.append = fields;
  edits.keep = [](const void* keeps, std::string_view name) {
    if (name == reason_header) return *static_cast<const bool*>(keeps);
    return !is_delivery_header(name) && !is_retry_header(name) && name != attempt_header;
  };
  edits.keep_context = &keeps_reason;
  const auto counted = edited_header(header.value(), edits, proto::broker_header_frame_bytes_max);
  return counted &&
         put_park(out, on.channel, config::dead_letter_queue_of(attempt.queue), *counted,
                  header.value().body_bytes, error, on.broker_user, on.frame_bytes_max, attempt.routing_key);
}

bool put_rejected(Buffer& out, const RepublishOn& on, const Attempt& attempt, std::string_view exchange,
                  int64_t now_s, bool with_last_death) {
  const auto header = proto::decode_content_header(attempt.header);
  if (!header) return false;
  Buffer fields;
  proto::HeaderEdits edits;
  edits.drop_user_id = put_renamed_fields(fields, header.value(), on.broker_user);
  edits.drop_expiration = true;
  put_deaths_with(fields, header.value().header_fields(),
                  {attempt.queue, "rejected", 1, attempt.exchange, {attempt.routing_key}, now_s},
                  header.value().text(proto::expiration), with_last_death);
  edits.append = fields;
  edits.keep = [](const void*, std::string_view name) {
    return !is_death_header(name) && !is_delivery_header(name) && name != "CC" && name != "BCC";
  };
  const size_t before = out.size();
  const std::string queue = config::dead_letter_queue_of(attempt.queue);
  proto::put_publish(out, on.channel, {exchange, queue, true, false});
  if (proto::put_content_header(out, on.channel, header.value(), edits, on.frame_bytes_max)) return true;
  out.resize(before);
  return false;
}

std::string exhausted_error(const Attempt& attempt, std::string_view reason) {
  if (reason.empty()) reason = attempt.last_reason;
  std::string error =
      "exhausted " + std::to_string(attempt.number) + (attempt.number == 1 ? " attempt" : " attempts");
  if (!reason.empty()) error.append(": ").append(reason);
  return error;
}

}  // namespace bellhop
