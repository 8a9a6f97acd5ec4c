#include "daemon/pipeline/deaths.h"

#include <algorithm>

#include "config/queue_names.h"
#include "daemon/pipeline/header_edits.h"
#include "proto/table.h"

namespace bellhop {

namespace {

Death death_of(Bytes fields) {
  Death out;
  proto::TableCursor cursor(fields);
  while (const auto field = cursor.next()) {
    const auto text = [&] { return std::string(proto::field_string(*field).value_or(std::string_view{})); };
    if (field->name == "queue") out.queue = text();
    if (field->name == "reason") out.reason = text();
    if (field->name == "exchange") out.exchange = text();
    if (field->name == "count") out.count = proto::field_integer(*field).value_or(1);
    if (field->name == "time") out.first_at_s = proto::field_integer(*field).value_or(0);
    if (field->name == "routing-keys" && field->type == 'A') {
      proto::ArrayCursor keys(field->value.subspan(4));
      while (const auto key = keys.next())
        out.routing_keys.emplace_back(proto::field_string(*key).value_or(std::string_view{}));
    }
  }
  return out;
}

// An entry of x-death, with all its fields as they were written.
struct DeathEntry {
  Death death;
  Bytes fields;
};

std::vector<DeathEntry> death_entries_of(Bytes header_fields) {
  std::vector<DeathEntry> out;
  const auto field = proto::find_field(header_fields, "x-death");
  if (!field || field->type != 'A') return out;
  proto::ArrayCursor deaths(field->value.subspan(4));
  while (const auto each = deaths.next()) {
    if (each->type != 'F') continue;
    DeathEntry entry{death_of(each->value.subspan(4)), each->value.subspan(4)};
    if (!entry.death.queue.empty()) out.push_back(std::move(entry));
  }
  return out;
}

void put_array_field(Buffer& out, std::string_view name, Bytes values) {
  put_shortstr(out, name);
  put_u8(out, 'A');
  put_longstr(out, as_text(values));
}

void put_death_entry(Buffer& values, const DeathEntry& entry) {
  Buffer fields;
  proto::put_field(fields, "count", entry.death.count);
  proto::put_field(fields, "exchange", entry.death.exchange);
  proto::TableCursor cursor(entry.fields);
  while (const auto field = cursor.next()) {
    if (field->name != "count" && field->name != "exchange") put(fields, field->raw);
  }
  put_u8(values, 'F');
  put_longstr(values, as_text(fields));
}

void put_death_summary(Buffer& out, const std::string& prefix, const Death& death) {
  proto::put_field(out, prefix + "exchange", death.exchange);
  proto::put_field(out, prefix + "queue", death.queue);
  proto::put_field(out, prefix + "reason", death.reason);
}

// As the broker does it: an entry that dies again keeps its fields, and moves to the front. Precondition:
// `newer` is not empty.
void put_merged_deaths(Buffer& out, std::vector<DeathEntry> newer, Bytes older_fields, bool with_last) {
  const auto counted = [](int64_t count) { return std::clamp<int64_t>(count, 0, INT32_MAX); };
  const auto older_first = [older_fields](const std::string& what) {
    return std::string(header_text(older_fields, "x-first-death-" + what));
  };
  Death first{older_first("queue"), older_first("reason"), 1, older_first("exchange"), {}};
  if (first.queue.empty()) first = newer.back().death;
  put_death_summary(out, "x-first-death-", first);
  if (with_last) put_death_summary(out, "x-last-death-", newer.front().death);
  const auto newer_count = std::ssize(newer);
  for (DeathEntry& older : death_entries_of(older_fields)) {
    const auto end = newer.begin() + newer_count;
    const auto same = std::find_if(newer.begin(), end, [&older](const DeathEntry& each) {
      return each.death.queue == older.death.queue && each.death.reason == older.death.reason;
    });
    if (same == end) {
      newer.push_back(std::move(older));
    } else {
      older.death.count = counted(older.death.count) + counted(same->death.count);
      *same = std::move(older);
    }
  }
  Buffer values;
  for (const DeathEntry& entry : newer) put_death_entry(values, entry);
  put_array_field(out, "x-death", values);
}

}  // namespace

std::vector<Death> deaths_of(Bytes header_fields) {
  std::vector<Death> out;
  for (DeathEntry& entry : death_entries_of(header_fields)) out.push_back(std::move(entry.death));
  return out;
}

void put_deaths_with(Buffer& out, Bytes header_fields, const Death& death, std::string_view expiration,
                     bool with_last) {
  Buffer fields, keys;
  if (!expiration.empty()) proto::put_field(fields, "original-expiration", expiration);
  proto::put_field(fields, "queue", death.queue);
  proto::put_field(fields, "reason", death.reason);
  for (const std::string& key : death.routing_keys) {
    put_u8(keys, 'S');
    put_longstr(keys, key);
  }
  put_array_field(fields, "routing-keys", keys);
  proto::put_timestamp_field(fields, "time", static_cast<uint64_t>(death.first_at_s));
  put_merged_deaths(out, {{death, fields}}, header_fields, with_last);
}

bool put_deaths_without_wait(Buffer& out, Bytes header_fields, Bytes set_aside, std::string_view queue,
                             std::string_view exchange) {
  constexpr size_t entries_max = 256;  // a publisher can write any number, and merging compares all pairs
  std::vector<DeathEntry> since = death_entries_of(header_fields);
  const size_t waits = std::erase_if(
      since, [](const DeathEntry& each) { return each.death.queue.starts_with(config::wait_prefix); });
  // A copy without a delay has passed only the return exchange.
  const bool has_returned = std::ranges::any_of(since, [queue](const DeathEntry& each) {
    return config::is_return_exchange_of(each.death.exchange, queue);
  });
  if ((waits == 0 && !has_returned) || since.empty() || since.size() > entries_max) return false;
  for (DeathEntry& each : since) {
    if (config::is_return_exchange_of(each.death.exchange, queue)) each.death.exchange = exchange;
  }
  put_merged_deaths(out, std::move(since), set_aside,
                    proto::find_field(header_fields, "x-last-death-queue").has_value());
  return true;
}

bool is_delivery_header(std::string_view name) {
  return name == "x-delivery-count" || name == "x-acquired-count" || name == "x-stream-offset";
}

int64_t delivery_count_of(Bytes header_fields, bool redelivered) {
  if (!redelivered) return 0;
  const auto field = proto::find_field(header_fields, "x-delivery-count");
  return field ? proto::field_integer(*field).value_or(0) : 0;
}

}  // namespace bellhop
