#include "daemon/cli/inspect/erase.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <ranges>
#include <set>

#include "config/load.h"
#include "daemon/base/epoch.h"
#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/shell_word.h"
#include "daemon/cli/inspect/erased_ids.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/id_list.h"
#include "daemon/cli/inspect/interruption.h"
#include "daemon/cli/inspect/run_lookup.h"
#include "daemon/cli/inspect/run_messages.h"
#include "daemon/cli/inspect/run_payloads.h"
#include "daemon/cli/inspect/words.h"
#include "proto/text.h"

namespace bellhop {

namespace {

constexpr const char* parking_note = "A message that still refers to an erased payload will be parked.";

struct ErasedCounts {
  uint64_t payloads = 0, bytes = 0, messages = 0;
  std::string text() const {
    return fmt::format("{} with {}, and {}", counted(payloads, "payload"), bytes_in_words(bytes),
                       counted(messages, "failed message"));
  }
};

std::vector<std::string> runs_of_all(const std::vector<ErasedId>& ids) {
  std::set<std::string> runs;
  for (const ErasedId& each : ids) runs.insert(each.runs.begin(), each.runs.end());
  return {runs.begin(), runs.end()};
}

VisitOptions visit_options_of(const EraseOptions& options) {
  VisitOptions visit;
  visit.vhost = options.vhost;
  visit.force = options.force;
  visit.progress = options.progress;
  return visit;
}

std::vector<std::string> words_of(const std::vector<ErasedId>& ids) {
  return ids | std::views::transform(&ErasedId::id) | std::ranges::to<std::vector>();
}

// With --all, an id also selects the runs of the failed messages that have it, unless it is a tracked run's.
// Returns the runs that it adds.
std::vector<std::string> add_runs_of_messages(std::vector<ErasedId>& ids, const RunMessages& messages,
                                              const NamedRuns& named) {
  std::set<std::string> added;
  for (ErasedId& each : ids) {
    if (!each.refusal.empty() || named.records.contains(each.id)) continue;
    each.runs.append_range(messages.others_with(each.id).runs);
    added.insert_range(messages.others_with(each.id).runs);
  }
  return {added.begin(), added.end()};
}

class Erasure {
 public:
  Erasure(const std::shared_ptr<const config::Config>& config, const EraseOptions& options,
          const NamedRuns& named, bool has_read_stream, std::vector<ErasedId> ids, std::ostream& err)
      : config_(*config),
        options_(options),
        named_(named),
        has_read_stream_(has_read_stream),
        ids_(std::move(ids)),
        runs_(runs_of_all(ids_)),
        payloads_(runs_, options.progress),
        messages_(config, runs_, words_of(ids_), visit_options_of(options), err) {
    for (const config::Store& store : config_.stores) payloads_.list(store, true);
    compare_servers(runs_);
  }

  // Before run(), it has no messages.
  ErasedCounts counts() const { return counts_of(runs_); }
  const std::vector<std::string>& problems_of_stores() const { return payloads_.problems(); }

  // Each reading counts against a quorum queue's delivery limit, so the queues are read a second time only if
  // they have shown further runs. Precondition for `adds_runs`: --all was given, and nobody was asked.
  void run(bool adds_runs) {
    erase_listed();
    if (adds_runs && is_interrupted == 0) erase_runs_of_messages();
    payloads_.ask_about_deleted(stores_of_runs(), options_.dry_run);
  }

  // After run().
  std::vector<std::string> problems() const {
    std::vector<std::string> all = payloads_.problems();
    all.append_range(messages_.problems());
    for (const ErasedId& each : ids_) all.append_range(problems_of(each));
    return all;
  }

  void print(std::ostream& out) const {
    const char* const verb = options_.dry_run ? "would be erased" : "erased";
    for (const std::string& run : runs_) {
      if (has_anything(run))
        out << fmt::format("run {}: {} {}\n", printable(run), counts_of({run}).text(), verb);
    }
    const ErasedCounts total = counts();
    out << fmt::format("In all, {} {}.{}{}\n", total.text(), verb, total.payloads != 0 ? " " : "",
                       total.payloads != 0 ? parking_note : "");
    if (const auto exceptions = not_covered(); !exceptions.empty())
      out << "This does not cover:\n  - " << joined(exceptions, "\n  - ") << '\n';
  }

  nlohmann::ordered_json json(const std::vector<std::string>& all_problems) const {
    using Json = nlohmann::ordered_json;
    const ErasedCounts total = counts_of(runs_);
    Json out{{"dry_run", options_.dry_run}, {"complete", all_problems.empty()}, {"payloads", total.payloads},
             {"bytes", total.bytes},        {"messages", total.messages},       {"ids", Json::array()},
             {"problems", all_problems},    {"not_covered", not_covered()}};
    for (const ErasedId& each : ids_) out["ids"].push_back(json_of_id(each));
    return out;
  }

 private:
  void compare_servers(const std::vector<std::string>& runs) {
    for (const std::string& run : runs) {
      if (const RunRecord* const record = record_of_run(run, named_))
        payloads_.compare_servers(run, record->stores);
    }
  }

  // The payloads go first, so that a message which a worker has just parked for lack of one goes too.
  void erase_listed() {
    payloads_.erase(options_.dry_run);
    is_done_ = !options_.dry_run;
    messages_.erase(payloads_, options_.dry_run);
  }

  void erase_runs_of_messages() {
    const std::vector<std::string> added = add_runs_of_messages(ids_, messages_, named_);
    if (added.empty()) return;
    runs_ = runs_of_all(ids_);
    payloads_.add_runs(added);
    compare_servers(added);
    messages_.add_runs(added);
    erase_listed();
  }

  nlohmann::ordered_json json_of_id(const ErasedId& each) const {
    using Json = nlohmann::ordered_json;
    Json out{{"id", json_text(each.id)},
             {"runs", each.runs},
             {"payloads", Json::array()},
             {"messages", Json::array()}};
    for (const std::string& run : each.runs) {
      for (const RunPayload& payload : payloads_.of_run(run)) {
        out["payloads"].push_back(json_of(payload, run));
        out["payloads"].back()["erased"] = payload.object.is_erased;
      }
      for (const auto& [queue, count] : messages_.of_run(run))
        out["messages"].push_back({{"run", json_text(run)}, {"queue", queue}, {"count", count}});
    }
    if (const auto problems = problems_of(each); !problems.empty()) out["problem"] = joined(problems, "; ");
    return out;
  }

  ErasedCounts counts_of(const std::vector<std::string>& runs) const {
    ErasedCounts counts;
    for (const std::string& run : runs) {
      for (const RunPayload& payload : payloads_.of_run(run)) {
        if (is_done_ && !payload.object.is_erased) continue;
        ++counts.payloads;
        counts.bytes += payload.object.size_bytes;
      }
      for (const auto& [queue, count] : messages_.of_run(run)) counts.messages += count;
    }
    return counts;
  }

  bool has_anything(const std::string& run) const {
    return !payloads_.of_run(run).empty() || !messages_.of_run(run).empty() || messages_.has_kept_any_of(run);
  }

  // A run whose history may lack a store may have used any.
  std::vector<proto::PayloadStore> stores_of_runs() const {
    std::vector<proto::PayloadStore> stores;
    for (const std::string& run : runs_) {
      const RunRecord* const record = record_of_run(run, named_);
      if (record != nullptr) stores.append_range(record->stores);
      if (record != nullptr ? record->has_silent_event || record->summary.has_gap : has_anything(run))
        stores.emplace_back();
    }
    return stores;
  }

  std::vector<std::string> problems_of(const ErasedId& each) const {
    if (!each.refusal.empty()) return {each.refusal};
    std::vector<std::string> all = problems_in_histories(each);
    all.append_range(problems_with_other_jobs(each));
    if (!all.empty()) return all;
    if (std::string doubt = doubt_of(each); !doubt.empty()) all.push_back(std::move(doubt));
    return all;
  }

  // A pipeline that the configuration has may serve its queue of undone runs as a step.
  bool is_in_unread_queue(const RunSummary& run) const {
    const bool is_kept =
        run.state == RunState::undone
            ? !std::ranges::contains(config_.pipelines, run.pipeline, &config::Pipeline::name)
            : run.state == RunState::dead_lettered || run.state == RunState::parked;
    return is_kept && run.new_run.empty() && !run.queue.empty() && !messages_.covers(run.queue);
  }

  std::vector<std::string> problems_in_histories(const ErasedId& each) const {
    std::set<std::string> all;
    for (const std::string& run : each.runs) {
      const RunRecord* const record = record_of_run(run, named_);
      if (record == nullptr) continue;
      for (const proto::PayloadStore& store : record->stores) {
        if (const std::string missing = payloads_.missing_store_text(store); !missing.empty())
          all.insert(fmt::format(
              "run {} has used {}. Erase the run there too, with a configuration that has all its stores",
              run, missing));
      }
      for (const std::string& store : payloads_.stores_in_doubt(run))
        all.insert(
            fmt::format("a payload of run {} may stay in store '{}': none was found, and bellhop cannot tell "
                        "whether this configuration's endpoint is the same server that the run has used. "
                        "Erase the run with the endpoint of the sidecar that stored its payloads",
                        run, store));
      if (is_in_unread_queue(record->summary))
        all.insert(
            fmt::format("the failed message of run {} may stay in queue '{}', which this configuration "
                        "does not name. Erase the run with a configuration that has its whole pipeline",
                        run, record->summary.queue));
    }
    for (const std::string& store : stores_with_foreign_keys(each, named_))
      all.insert(
          fmt::format("a payload of '{}' may stay in store '{}', because its key is not named after the run: "
                      "it was stored "
                      "before the run began, or by a release before 0.14.0. Search the store for its "
                      "content, or wait for the store's retention",
                      each.id, store));
    return {all.begin(), all.end()};
  }

  // What else has the id, and was not erased.
  std::vector<std::string> problems_with_other_jobs(const ErasedId& each) const {
    const std::string& id = each.id;
    const bool is_run =
        std::ranges::contains(each.runs, id) && (named_.records.contains(id) || has_anything(id));
    const OtherMessages& others = messages_.others_with(id);
    std::vector<std::string> all;
    for (const std::string& queue : others.queues_without_run)
      all.push_back(
          fmt::format("a failed message with the id '{}' stays, because it belongs to no run. `bellhop where "
                      "--queue {} --id {}` "
                      "shows its payload, and `bellhop discard` removes the message",
                      id, shell_word(queue), shell_word(id)));
    if (!is_run && !others.runs.empty())
      all.push_back(
          fmt::format("a failed message has the id '{}', but no start in the stream shows that its run has "
                      "only that message's data. "
                      "To erase the whole run, give its id or add --all: {}",
                      id, joined(others.runs, ", ")));
    if (!is_run && options_.all && named_.correlation_ids.contains(id) &&
        stores_outlast_stream(config_, named_, epoch_ms()))
      all.push_back(fmt::format(
          "older jobs with the correlation id '{}' may stay, because {}, and a store keeps payloads longer. "
          "Erase those jobs by their run ids",
          id, reach_of_stream(named_)));
    return all;
  }

  // Empty if what was found, or the history, shows that the id's data is gone.
  std::string doubt_of(const ErasedId& each) const {
    const auto has_payload = [this](const std::string& run) { return !payloads_.of_run(run).empty(); };
    if (std::ranges::any_of(each.runs, has_payload)) return {};
    const bool is_found =
        std::ranges::any_of(each.runs, [this](const std::string& run) { return has_anything(run); });
    if (!is_found && !named_.jobs.contains(each.id)) return unknown_id_problem(each.id);
    for (const std::string& run : each.runs) {
      const RunRecord* const record = record_of_run(run, named_);
      // With --all, the id itself is tried as an untracked run's.
      if (record == nullptr && run == each.id && each.runs.size() > 1) continue;
      if (is_found && record != nullptr && record->has_silent_start)
        return fmt::format(
            "no payload of '{}' was found, but one may stay: the start of run {} does not name its store, as "
            "up to release 0.14.0, and before that release keys were not named after their runs",
            each.id, run);
      if (const std::string why = is_found ? "" : why_more_may_stay(record); !why.empty())
        return fmt::format("nothing of '{}' was found, but something may stay, because run {} {}", each.id,
                           run, why);
    }
    return {};
  }

  std::string why_more_may_stay(const RunRecord* record) const {
    if (std::string why = why_history_is_unsure(record); !why.empty()) return why;
    const RunSummary& run = record->summary;
    if (run.state == RunState::failed || run.state == RunState::moved)
      return "has left its pipeline for a queue that bellhop does not know";
    if (run.has_failed() && !run.queue.empty() && !messages_.covers(run.queue))
      return "has ended in queue '" + run.queue + "', which this configuration does not name";
    return {};
  }

  std::string unknown_id_problem(const std::string& id) const {
    std::string text = fmt::format("nothing of '{}' was found. ", id);
    if (id.find_first_of(",;") != std::string::npos)
      text += "If that is a row with several columns, give only the column with the ids. ";
    text +=
        "If it is a run's id, its payloads may be gone already, too small for a store, or older than 0.14.0. "
        "If it is a message id or a correlation id, give the run's id, because ";
    if (!config_.tracks_runs()) return text + "other ids need `track: true`";
    return text + (has_read_stream_
                       ? reach_of_stream(named_) + (named_.first_event_ms ? ", and lacks this id" : "")
                       : "the stream bellhop.runs was not read");
  }

  std::vector<std::string> not_covered() const { return exceptions_of(ids_, named_, config_); }

  const config::Config& config_;
  const EraseOptions& options_;
  const NamedRuns& named_;
  const bool has_read_stream_;
  std::vector<ErasedId> ids_;
  std::vector<std::string> runs_;
  RunPayloads payloads_;
  RunMessages messages_;
  bool is_done_ = false;  // so only the payloads that have gone count
};

// What the queues have before anything is erased.
struct Survey {
  uint64_t messages = 0;
  bool has_added_runs = false;  // whose messages are not counted
  std::vector<std::string> problems = {};
};

Survey survey_queues(const std::shared_ptr<const config::Config>& config, const EraseOptions& options,
                     const NamedRuns& named, std::vector<ErasedId>& ids, std::ostream& err) {
  const std::vector<std::string> runs = runs_of_all(ids);
  RunMessages messages(config, runs, words_of(ids), visit_options_of(options), err);
  messages.count();
  Survey survey{.problems = messages.problems()};
  for (const std::string& run : runs) {
    for (const auto& [queue, count] : messages.of_run(run)) survey.messages += count;
  }
  for (const ErasedId& each : ids) {
    if (!each.refusal.empty()) survey.problems.push_back(each.refusal);
  }
  survey.has_added_runs = options.all && !add_runs_of_messages(ids, messages, named).empty();
  return survey;
}

// Returns the exit code if nothing is to be erased. Where nothing was found there is nothing to ask.
std::optional<int> ask_before_erasing(const Erasure& erasure, const Survey& survey, std::istream& terminal,
                                      std::ostream& err) {
  ErasedCounts counts = erasure.counts();
  counts.messages = survey.messages;
  if (counts.payloads + counts.messages == 0 && !survey.has_added_runs && survey.problems.empty()) return {};
  for (const std::string& problem : erasure.problems_of_stores()) print_problem(err, problem);
  for (const std::string& problem : survey.problems) print_problem(err, problem);
  if ((counts.payloads + counts.messages == 0 && !survey.has_added_runs) || is_interrupted != 0) return 1;
  err << fmt::format("{}\nErase {}{} for good? [y/N] ", parking_note, counts.text(),
                     survey.has_added_runs ? ", plus the failed messages of runs that the stream lacks," : "")
      << std::flush;
  std::string answer;
  std::getline(terminal, answer);
  if (answer == "y" || answer == "Y" || answer == "yes") return {};
  return fail_with(1, err, "nothing was erased");
}

}  // namespace

int erase_runs(const config::Source& source, const EraseOptions& options, std::istream& in, std::ostream& out,
               std::ostream& err) {
  const bool asks = !options.yes && !options.dry_run;
  if (asks && !options.has_terminal)
    return fail_with(2, err, "there is no terminal to ask at: add --yes, or try --dry-run");
  config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  const auto config = std::make_shared<const config::Config>(std::move(loaded.config));
  const auto ids = read_ids(options.ids, in);
  if (!ids) return fail_with(2, err, "nothing was erased, because " + ids.error());

  auto named = look_up_runs(*config, options.vhost, ids.value(), WithSummaries::yes, options.progress);
  if (!named && !options.force)
    return fail_with(1, err,
                     "nothing was erased, because bellhop cannot tell whether these runs have ended: " +
                         named.error() + ". With --force, each ID is taken for a run's id");
  NamedRuns known = named ? std::move(named.value()) : NamedRuns{};
  // An erasure that was killed may have left nothing of such a run but its failed messages.
  for (const std::string& run : options.all ? possibly_untracked_runs(*config, known)
                                            : stored_untracked_runs(*config, known, {}, options.progress))
    known.jobs[run].push_back({run});
  std::vector<ErasedId> chosen;
  for (const std::string& id : ids.value())
    chosen.push_back(choose_runs(id, known, options.all, options.force));

  const Survey survey = asks ? survey_queues(config, options, known, chosen, err) : Survey{};
  if (is_interrupted != 0) return fail_with(1, err, "nothing was erased");
  Erasure erasure(config, options, known, named.ok(), std::move(chosen), err);
  if (const auto code = asks ? ask_before_erasing(erasure, survey, in, err) : std::nullopt) return *code;
  erasure.run(options.all && !asks);
  std::vector<std::string> problems = erasure.problems();
  if (!named) problems.push_back("restarted runs were not followed: " + named.error());
  if (options.json)
    out << json_output(erasure.json(problems));
  else
    erasure.print(out);
  out.flush();
  for (const std::string& problem : problems) print_problem(err, problem);
  return problems.empty() ? 0 : 1;
}

}  // namespace bellhop
