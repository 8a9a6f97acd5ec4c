#include "daemon/pipeline/retry.h"

#include <algorithm>

#include "config/queue_names.h"
#include "daemon/broker/declarations.h"
#include "daemon/pipeline/deaths.h"
#include "daemon/pipeline/park.h"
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

bool is_trace_of_wait(std::string_view name) {
  return is_set_aside(name) || is_retry_header(name);
}

std::optional<Buffer> restored_header(const ParsedHeader& header, const RetryNote& note) {
  HeaderRewrite restored(header, is_trace_of_wait);
  restored.fields = fields_named(note.set_aside, is_set_aside);
  for (proto::TableCursor cursor(header.table); const auto field = cursor.next();) {
    const std::string_view text = proto::field_string(*field).value_or(std::string_view{});
    if (field->name == cc_header) put_renamed(restored.fields, "CC", *field);
    if (field->name == bcc_header) put_renamed(restored.fields, "BCC", *field);
    if (field->name == expiration_header) restored.set(proto::expiration, text);
    if (field->name == user_id_header) restored.set(proto::user_id, text);
  }
  restored.set(attempt_header, note.attempt);
  if (!note.reason.empty() && !header.is_undoing) restored.set(reason_header, note.reason);
  return restored.payload();
}

// The broker drops the expiration of a dead letter, and its CC and BCC are spent. Nothing: it has not waited.
std::optional<Buffer> without_old_wait(const ParsedHeader& header, const RetryNote& note) {
  HeaderRewrite restored(header, is_trace_of_wait);
  restored.fields = fields_named(note.set_aside, is_stand_in);
  if (!put_deaths_without_wait(restored.fields, header.table, note.set_aside, note.queue, note.exchange))
    return {};
  if (const auto user = header_text(header.table, user_id_header);
      !user.empty() && user.size() <= name_bytes_max)
    restored.set(proto::user_id, user);
  return restored.payload();
}

std::optional<Buffer> with_resent_attempt(const ParsedHeader& header, int64_t& number) {
  const auto field = proto::find_field(header.table, resent_attempt_header);
  if (!field) return {};
  number = std::clamp<int64_t>(proto::field_integer(*field).value_or(1), 1, attempt_max);
  HeaderRewrite counted(header, is_retry_header);
  counted.set(attempt_header, std::max<int64_t>(number, header.attempt));
  return counted.payload();
}

bool is_dropped_by_wait(std::string_view name) {
  return is_trace_of_wait(name) || is_delivery_header(name) || name == attempt_header || name == "CC" ||
         name == "BCC";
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

void remove_wait(Attempt& attempt) {
  const auto note = retry_note_in(attempt.header.table);
  std::optional<Buffer> restored;
  if (!note) {
    restored = with_resent_attempt(attempt.header, attempt.number);
  } else if (!config::is_return_exchange_of(attempt.exchange, attempt.queue)) {
    restored = without_old_wait(attempt.header, *note);
  } else if (note->queue == attempt.queue && (restored = restored_header(attempt.header, *note))) {
    static_cast<AttemptFacts&>(attempt) = {note->queue,  note->exchange, note->routing_key, {}, note->attempt,
                                           note->reason, true,           note->wait};
  }
  if (restored) attempt.replace_header(*restored);
}

std::optional<Buffer> with_first_attempt(const ParsedHeader& header) {
  if (!header.is_readable || header.attempt != 0) return {};
  HeaderRewrite counted(header);
  counted.set(attempt_header, int64_t{1});
  return counted.payload();
}

Republish retry_of(const Attempt& attempt, const RepublishOn& on, uint32_t delay_ms, int64_t next_number,
                   std::string_view reason, const WaitFacts& facts) {
  const std::string exchange = delay_ms == 0 ? config::return_exchange_of(attempt.queue)
                                             : config::wait_queue_of(attempt.queue, delay_ms);
  Republish retry({exchange, std::string(attempt.routing_key)}, attempt.header, attempt.body(),
                  is_dropped_by_wait);
  rename_for_waiting(retry, on.broker_user);
  const size_t renamed_bytes = retry.fields.size();
  const std::string last_reason = proto::shortened_reason(reason.empty() ? attempt.last_reason : reason);
  for (const auto& [is_whole, with_annotation] : {std::pair{true, true}, {true, false}, {false, false}}) {
    const Buffer set_aside = fields_named(attempt.header.table, is_whole ? is_set_aside : is_stand_in);
    retry.fields.resize(renamed_bytes);
    put_retry_note(
        retry.fields,
        {attempt.queue, attempt.exchange, attempt.routing_key,
         is_whole ? std::string_view(last_reason) : std::string_view{}, next_number, set_aside, facts},
        with_annotation);
    if (retry.fits(on)) break;
  }
  return retry;
}

Republish dead_letter_of(const Attempt& attempt, const RepublishOn& on, std::string_view error) {
  Republish letter({"", config::dead_letter_queue_of(attempt.queue)}, attempt.header, attempt.body());
  // An undo's reason is why the run failed. Any other is an earlier attempt's.
  letter.drops = [is_undoing = attempt.header.is_undoing](std::string_view name) {
    return is_delivery_header(name) || is_retry_header(name) || (name == reason_header && !is_undoing);
  };
  letter.set(attempt_header, attempt.number);
  return park_of(std::move(letter), error, on, attempt.routing_key);
}

Republish rejection_of(const Attempt& attempt, const RepublishOn& on, int64_t now_s, bool with_last_death) {
  Republish letter({dead_letters_exchange, config::dead_letter_queue_of(attempt.queue)}, attempt.header,
                   attempt.body());
  letter.drops = [](std::string_view name) {
    return is_death_header(name) || is_delivery_header(name) || name == "CC" || name == "BCC";
  };
  rename_for_publishing(letter, on.broker_user);
  letter.drop_expiration = true;
  const std::string queue(attempt.queue), exchange(attempt.exchange), routing_key(attempt.routing_key);
  put_deaths_with(letter.fields, attempt.header.table, {queue, "rejected", 1, exchange, {routing_key}, now_s},
                  attempt.header.text(proto::expiration), with_last_death);
  return letter;
}

std::string exhausted_error(const Attempt& attempt, std::string_view reason) {
  if (reason.empty()) reason = attempt.last_reason;
  std::string error =
      "exhausted " + std::to_string(attempt.number) + (attempt.number == 1 ? " attempt" : " attempts");
  if (!reason.empty()) error.append(": ").append(reason);
  return error;
}

}  // namespace bellhop
