#include "daemon/cli/inspect/peek.h"

#include <fmt/format.h>

#include <ctime>
#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/cli/inspect/message_view.h"
#include "daemon/cli/inspect/payload_output.h"
#include "daemon/cli/inspect/queue_summary.h"
#include "daemon/cli/inspect/saved_folder.h"
#include "daemon/cli/inspect/words.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

class Peek {
 public:
  Peek(const PeekOptions& options, ObjectSearch& search, std::ostream& out, std::ostream& err)
      : options_(options), search_(search), out_(out), err_(err) {}

  void begin(const VisitedQueue& found) {
    total_ = found.counts.messages;
    const std::string type = name_of(found.kind.type);
    json_ = {{"queue", options_.visit.queue}, {"vhost", found.vhost}, {"broker", found.broker}};
    json_["type"] = type.substr(0, type.find(' '));
    json_["messages"] = found.counts.messages;
    json_["consumers"] = found.counts.consumers;
    json_["shown"] = Json::array();
    is_stream_ = found.kind.type == QueueType::stream;
    if (options_.json) return;
    out_ << fmt::format("{} '{}' at {}: ", type, printable(options_.visit.queue), found.broker);
    // A stream's count is not to be had everywhere.
    if (!is_stream_) out_ << counted(found.counts.messages, "message") << ", ";
    out_ << counted(found.counts.consumers, "consumer") << '\n';
  }

  void show(const MessageView& view, uint64_t number) {
    if (options_.summary) return summary_.add(view);
    ++shown_;
    const auto report = claim_report_of(view, search_);
    const ClaimReport* const claim = report ? &*report : nullptr;
    const FoundObject* const object = report ? &report->object : nullptr;
    const int64_t now_s = std::time(nullptr);
    Json json = json_of(view, number, claim, now_s);
    std::string words = "\n" + in_words(view, number, claim, now_s);
    if (options_.body) add_payload(view, number, object, json, words);
    if (options_.json)
      json_["shown"].push_back(json);
    else
      out_ << words << std::flush;
    if (options_.save_dir) save(view, number, object, json);
  }

  int end(int code, bool is_incomplete) {
    if (json_.is_null()) return code;  // no such queue
    json_["incomplete"] = is_incomplete;
    const bool may_have_more = options_.visit.selector.takes_all() || shown_ == options_.visit.count;
    if (options_.json && options_.summary) {
      summary_.print_json(json_, out_);
    } else if (options_.json) {
      out_ << json_output(json_);
    } else if (options_.summary) {
      out_ << summary_.text();
    } else if (shown_ > 0 && !is_stream_ && total_ > shown_ && may_have_more) {
      out_ << fmt::format("\n{} of {}; -n shows more\n", shown_, counted(total_, "message"));
    }
    return code != 0 ? code : code_;
  }

 private:
  void add_payload(const MessageView& view, uint64_t number, const FoundObject* object, Json& json,
                   std::string& words) {
    const auto start = payload_start(view, object, search_);
    if (!start) {
      problem(view.name(number) + ": its payload cannot be shown: " + start.error());
      return;
    }
    json["payload"] = json_of(start.value());
    words += "  payload\n" + in_words(start.value());
  }

  void save(const MessageView& view, uint64_t number, const FoundObject* object, Json& json) {
    const std::string stem = fmt::format("{}/{:04}", *options_.save_dir, number);
    auto payload = save_payload(view, object, search_, stem + ".payload");
    if (payload)
      payload = add_replay_members(json, view, options_.visit.queue, json_["vhost"].get<std::string>(),
                                   stem + ".payload");
    if (auto saved = save_text(json_output(json), stem + ".json"); !saved) problem(saved.error());
    if (!payload) problem(view.name(number) + ": its payload is not saved: " + payload.error());
  }

  void problem(const std::string& text) {
    err_ << "bellhop: " << printable(text, 2000) << '\n';
    code_ = 1;
  }

  const PeekOptions& options_;
  ObjectSearch& search_;
  std::ostream& out_;
  std::ostream& err_;
  Json json_;
  QueueSummary summary_{options_.visit.selector.options()};
  uint64_t total_ = 0, shown_ = 0;
  bool is_stream_ = false;
  int code_ = 0;
};

// The payload is written only after the visit. So a slow reader of the pipe keeps neither the queue's lock
// nor its messages, and a visit that fails writes nothing, which `replay --body -` then refuses.
int peek_payload(const config::Config& config, VisitOptions visit, ObjectSearch& search, std::ostream& err) {
  bool is_incomplete = false;  // no failure, as long as the message is found
  visit.is_incomplete = &is_incomplete;
  std::optional<Incoming> found;
  uint64_t number = 0;
  const int code = visit_queue(
      config, visit, err, [](const VisitedQueue&) {},
      [&](const MessageView& view, uint64_t place) {
        found = view.message();
        number = place;
        return Visited::stays;
      });
  if (code != 0) return code;
  if (!found) {
    const std::string selector = visit.selector.options().words();
    return fail_with(
        1, err,
        fmt::format("queue '{}': {}", printable(visit.queue),
                    selector.empty() ? "no message is ready" : "no message matches " + selector));
  }
  const MessageView view(*found);
  const auto report = claim_report_of(view, search);
  if (const auto printed = print_payload(view, report ? &report->object : nullptr, search); !printed)
    return fail_with(1, err, view.name(number) + ": " + printed.error());
  return 0;
}

}  // namespace

int peek(const config::Source& source, const PeekOptions& options, std::ostream& out, std::ostream& err) {
  const config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  if (const auto made = options.save_dir ? make_save_folder(*options.save_dir) : Result<void>{}; !made)
    return fail_with(2, err, made.error());
  const auto search = ObjectSearch::open(loaded.config);
  if (!search) {
    err << search.error() << '\n';
    return 1;
  }
  if (options.payload) return peek_payload(loaded.config, options.visit, *search.value(), err);
  VisitOptions visit = options.visit;
  if (options.summary) {
    visit.count = UINT64_MAX;
    visit.prints_each = false;
    visit.needs_queue = true;
  }
  Peek peek(options, *search.value(), out, err);
  bool is_incomplete = true;  // until the visit has come to its end
  visit.is_incomplete = &is_incomplete;
  const int code = visit_queue(
      loaded.config, visit, err, [&](const VisitedQueue& found) { peek.begin(found); },
      [&](const MessageView& view, uint64_t number) {
        peek.show(view, number);
        return Visited::stays;
      });
  return peek.end(code, is_incomplete);
}

}  // namespace bellhop
