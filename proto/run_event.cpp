#include "proto/run_event.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <nlohmann/json.hpp>
#include <utility>

#include "proto/json_members.h"
#include "proto/stack_trace.h"

namespace bellhop::proto {

namespace {

constexpr std::array<const char*, 11> outcome_names{"start", "replay", "retry", "failure", "park",   "undo",
                                                    "ack",   "hop",    "end",   "restart", "dropped"};
constexpr std::string_view line_begin = R"({"v":1,"run":")";
constexpr size_t name_bytes_max = 255;
// The year 9999 in milliseconds. Sums of such numbers cannot overflow.
constexpr uint64_t event_number_max = 253'402'300'799'999;

void put_name(std::string& out, std::string_view name) {
  out.append(",\"").append(name).append("\":");
}

void put_text(std::string& out, std::string_view name, std::string_view text,
              size_t bytes_max = name_bytes_max) {
  if (text.empty()) return;
  put_name(out, name);
  put_json_string(out, text.substr(0, bytes_max));
}

void put_event_number(std::string& out, std::string_view name, std::optional<uint64_t> number) {
  if (!number) return;
  put_name(out, name);
  std::array<char, 20> digits{};
  const auto written =
      std::to_chars(digits.data(), digits.data() + digits.size(), std::min(*number, event_number_max));
  out.append(digits.data(), written.ptr);
}

void put_stores(std::string& out, const std::vector<PayloadStore>& stores) {
  out += R"(,"stores":[)";
  for (const PayloadStore& store : stores) {
    out += &store == stores.data() ? R"({"name":)" : R"(,{"name":)";
    put_json_string(out, std::string_view(store.name).substr(0, name_bytes_max));
    put_text(out, "place", store.place);
    put_text(out, "endpoint", store.endpoint);
    out += store.is_foreign ? R"(,"foreign":true})" : "}";
  }
  out += ']';
}

// nlohmann's SAX interface, which builds no document. A known field of the wrong type ends the parse.
class EventParser {
 public:
  std::optional<RunEvent> result() && {
    const bool names_run = !event_.run.empty() && !event_.pipeline.empty() && !event_.step.empty();
    const auto* const name = std::find(outcome_names.begin(), outcome_names.end(), outcome_);
    if (version_ != 1 || !time_ms_ || name == outcome_names.end()) return std::nullopt;
    event_.outcome = static_cast<RunOutcome>(name - outcome_names.begin());
    if (event_.outcome != RunOutcome::dropped && !names_run) return std::nullopt;
    const auto narrow = [](uint64_t number) {
      return static_cast<uint32_t>(std::min<uint64_t>(number, INT32_MAX));
    };
    event_.time_ms = static_cast<int64_t>(*time_ms_);
    event_.position = narrow(position_.value_or(0));
    event_.attempt = narrow(attempt_.value_or(1));
    event_.replays = narrow(replays_.value_or(0));
    event_.count = count_.value_or(0);
    return std::move(event_);
  }

  bool key(const std::string& name) {
    if (is_in_stores_ && depth_ >= store_depth) return key_in_store(name);
    if (depth_ != 1) return true;
    is_in_stores_ = name == "stores";
    text_ = text_named(name);
    number_ = text_ == nullptr ? number_named(name) : nullptr;
    flag_ = flag_named(name);
    return true;
  }
  bool string(const std::string& text) {
    if (text_ == nullptr) return is_unknown();
    *text_ = text;
    return true;
  }
  bool number_unsigned(uint64_t number) {
    if (number_ == nullptr) return is_unknown();
    *number_ = number;
    return number <= event_number_max;
  }
  bool boolean(bool value) {
    if (flag_ == nullptr) return is_unknown();
    *flag_ = value;
    return true;
  }
  bool null() const { return depth_ != 0; }
  bool number_integer(int64_t) const { return is_unknown(); }
  bool number_float(double, const std::string&) const { return is_unknown(); }
  bool binary(const nlohmann::json::binary_t&) const { return is_unknown(); }
  bool start_object(size_t) {
    if (is_in_stores_ && depth_ == store_depth - 1)
      event_.stores->emplace_back();
    else if (depth_ != 0 && !is_unknown())
      return false;
    ++depth_;
    return true;
  }
  bool start_array(size_t) {
    if (is_in_stores_ && depth_ == 1)
      event_.stores.emplace();
    else if (!is_unknown())
      return false;
    ++depth_;
    return true;
  }
  bool end_object() {
    text_ = nullptr;
    flag_ = nullptr;
    return depth_-- != 0;
  }
  bool end_array() { return depth_-- != 0; }
  static bool parse_error(size_t, const std::string&, const nlohmann::json::exception&) { return false; }

 private:
  static constexpr size_t store_depth = 3;  // in the event, its list of stores, and one of those

  bool is_unknown() const {
    return depth_ >= (is_in_stores_ ? store_depth : 1) && text_ == nullptr && number_ == nullptr &&
           flag_ == nullptr;
  }
  bool key_in_store(std::string_view name) {
    if (depth_ != store_depth) return true;
    PayloadStore& store = event_.stores->back();
    text_ = name == "name"       ? &store.name
            : name == "place"    ? &store.place
            : name == "endpoint" ? &store.endpoint
                                 : nullptr;
    flag_ = name == "foreign" ? &store.is_foreign : nullptr;
    return true;
  }
  std::string* text_named(std::string_view name) {
    if (name == "run") return &event_.run;
    if (name == "outcome") return &outcome_;
    if (name == "pipeline") return &event_.pipeline;
    if (name == "step") return &event_.step;
    if (name == "next") return &event_.next;
    if (name == "queue") return &event_.queue;
    if (name == "service") return &event_.service;
    if (name == "message_id") return &event_.message_id;
    if (name == "correlation_id") return &event_.correlation_id;
    if (name == "new_run") return &event_.new_run;
    if (name == "trace_id") return &event_.trace_id;
    return name == "reason" ? &event_.reason : nullptr;
  }
  std::optional<uint64_t>* number_named(std::string_view name) {
    if (name == "v") return &version_;
    if (name == "time_ms") return &time_ms_;
    if (name == "position") return &position_;
    if (name == "attempt") return &attempt_;
    if (name == "replays") return &replays_;
    if (name == "work_ms") return &event_.work_ms;
    if (name == "delay_ms") return &event_.delay_ms;
    if (name == "size") return &event_.size_bytes;
    return name == "count" ? &count_ : nullptr;
  }
  bool* flag_named(std::string_view name) {
    if (name == "undoing") return &event_.is_undoing;
    if (name == "uncounted") return &event_.is_uncounted;
    if (name == "discarded") return &event_.is_discarded;
    if (name == "moved") return &event_.is_moved;
    if (name == "edited_body") return &event_.has_edited_body;
    if (name == "edited_headers") return &event_.has_edited_headers;
    return name == "unconfirmed" ? &event_.is_unconfirmed : nullptr;
  }

  RunEvent event_;
  std::string outcome_;
  std::optional<uint64_t> version_, time_ms_, position_, attempt_, replays_, count_;
  size_t depth_ = 0;
  bool is_in_stores_ = false;
  // Where the next value goes. All null: its field is unknown.
  std::string* text_ = nullptr;
  std::optional<uint64_t>* number_ = nullptr;
  bool* flag_ = nullptr;
};

}  // namespace

const char* name_of(RunOutcome outcome) {
  return outcome_names[static_cast<size_t>(outcome)];
}

void put_run_event(std::string& out, const RunEvent& event) {
  out += R"({"v":1)";
  put_text(out, "run", event.run);
  put_text(out, "outcome", name_of(event.outcome));
  put_event_number(out, "time_ms", static_cast<uint64_t>(std::max<int64_t>(event.time_ms, 0)));
  put_text(out, "service", event.service);
  if (event.outcome == RunOutcome::dropped) {
    put_event_number(out, "count", event.count);
    out += "}\n";
    return;
  }
  put_text(out, "pipeline", event.pipeline);
  put_text(out, "step", event.step);
  put_event_number(out, "position", event.position);
  put_event_number(out, "attempt", event.attempt);
  if (event.replays != 0) put_event_number(out, "replays", event.replays);
  put_text(out, "next", event.next);
  put_text(out, "queue", event.queue);
  put_text(out, "new_run", event.new_run);
  put_event_number(out, "work_ms", event.work_ms);
  put_event_number(out, "delay_ms", event.delay_ms);
  put_event_number(out, "size", event.size_bytes);
  if (event.stores) put_stores(out, *event.stores);
  put_text(out, "message_id", event.message_id);
  put_text(out, "correlation_id", event.correlation_id);
  put_text(out, "trace_id", event.trace_id);
  put_text(out, "reason", shortened_reason(event.reason), reason_bytes_max);
  if (event.is_undoing) out += R"(,"undoing":true)";
  if (event.is_uncounted) out += R"(,"uncounted":true)";
  if (event.is_unconfirmed) out += R"(,"unconfirmed":true)";
  if (event.is_discarded) out += R"(,"discarded":true)";
  if (event.is_moved) out += R"(,"moved":true)";
  if (event.has_edited_body) out += R"(,"edited_body":true)";
  if (event.has_edited_headers) out += R"(,"edited_headers":true)";
  out += "}\n";
}

std::optional<RunEvent> decode_run_event(std::string_view line) {
  EventParser parser;
  if (line.size() > run_event_bytes_max || !nlohmann::json::sax_parse(line.begin(), line.end(), &parser))
    return std::nullopt;
  auto event = std::move(parser).result();
  // With two runs in one line, readers would disagree about whose it is.
  if (const auto run = peek_run(line); event && run && *run != event->run) return std::nullopt;
  return event;
}

std::optional<std::string_view> peek_run(std::string_view line) {
  if (!line.starts_with(line_begin) || !line.ends_with('}')) return std::nullopt;
  line.remove_prefix(line_begin.size());
  const size_t end = line.find('"');
  if (end == std::string_view::npos || line.substr(0, end).contains('\\')) return std::nullopt;
  return line.substr(0, end);
}

}  // namespace bellhop::proto
