#include "daemon/cli/inspect/discard.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/cli/inspect/archive.h"
#include "daemon/cli/inspect/command_events.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/payload_output.h"
#include "daemon/cli/inspect/queue_summary.h"
#include "daemon/cli/inspect/words.h"
#include "proto/routing_slip.h"

namespace bellhop {

namespace {

class Discarding {
 public:
  Discarding(std::shared_ptr<const config::Config> config, const DiscardOptions& options, std::ostream& err)
      : config_(std::move(config)), options_(options), visit_(options.visit), err_(err) {
    if (visit_.count == 0) visit_.count = UINT64_MAX;
    visit_.prints_each = false;
    visit_.needs_queue = true;
    visit_.is_incomplete = &is_incomplete_;
  }

  // Changes nothing. A later run() takes only the messages that were counted here.
  int count(QueueSummary& summary) {
    uint64_t selected = 0;
    const int code = visit_queue(
        *config_, visit_, err_, [](const VisitedQueue&) {},
        [&](const MessageView& view, uint64_t) {
          ++selected;
          has_found_named_ |= is_named(view);
          if (!options_.dry_run) shown_.add(view.message());
          summary.add(view);
          return Visited::stays;
        });
    visit_.count = selected;
    was_count_incomplete_ = is_incomplete_;
    visit_.only = &shown_;
    return code;
  }
  uint64_t selected() const { return visit_.count; }
  bool is_incomplete() const { return !has_found_named_ && (was_count_incomplete_ || is_incomplete_); }

  int run(Archive* archive) {
    const config::RoutingTable routing(config_);
    std::optional<CommandEvents> events;
    std::string vhost;
    // Only directories keep records, and opening a bucket needs credentials.
    config::Config directories = *config_;
    std::erase_if(directories.stores,
                  [](const config::Store& each) { return driver_of(each)->traits.directory.empty(); });
    const auto search = ObjectSearch::open(directories);
    if (!search)
      print_problem(err_, "the payloads of the discarded messages may stay for ever: " + search.error());
    visit_.removes_each = options_.all && visit_.only == nullptr;
    const auto begin = [&](const VisitedQueue& found) {
      vhost = found.vhost;
      events.emplace(config_, routing, found.login, visit_.queue);
    };
    const int code =
        visit_queue(*config_, visit_, err_, begin, [&](const MessageView& view, uint64_t number) {
          if (const auto saved =
                  archive != nullptr ? archive->save(view, number, visit_.queue, vhost) : Result<void>{};
              !saved) {
            ++staying_;
            print_problem(err_, view.name(number) + " stays, since it cannot be saved: " + saved.error());
            return Visited::stays;
          }
          ++discarded_;
          has_found_named_ |= is_named(view);
          if (search && view.claim())
            search.value()->note_left(*view.claim(), view.fields(), visit_.queue,
                                      FailedStay::Event::discarded);
          events->discarded(view);
          return Visited::goes;
        });
    if (events) events->finish(err_);
    if (code == 0 && shown_.size() != 0)
      return fail_with(1, err_,
                       counted(shown_.size(), "message") + " of those shown had left the queue meanwhile");
    return code == 0 && staying_ != 0 ? 1 : code;
  }

  void report(const QueueSummary& summary, std::ostream& out) const {
    const uint64_t count = options_.dry_run ? selected() : discarded_;
    if (options_.json) {
      nlohmann::ordered_json json{{"queue", json_text(visit_.queue)},
                                  {"dry_run", options_.dry_run},
                                  {"discarded", count},
                                  {"staying", staying_}};
      if (options_.dry_run) return summary.print_json(json, out);
      out << json_output(json);
    } else if (options_.dry_run) {
      out << counted(count, "message") << " would be discarded\n" << summary.text();
    } else {
      out << counted(count, "message") << " discarded"
          << (options_.save_dir && count != 0 ? ", and saved in " + printable(*options_.save_dir) : "")
          << '\n';
    }
  }

 private:
  // Then it is enough to have found the message, whatever the queue's consumers hold. A correlation id does
  // not count, because they may hold further messages with it.
  bool is_named(const MessageView& view) const {
    const std::optional<std::string>& id = visit_.selector.options().id;
    return id && (id == view.header().text(proto::message_id) || id == view.text_of(proto::slip_id_header));
  }

  const std::shared_ptr<const config::Config> config_;
  const DiscardOptions& options_;
  VisitOptions visit_;
  std::ostream& err_;
  MessageSet shown_;
  uint64_t discarded_ = 0, staying_ = 0;
  bool is_incomplete_ = false, was_count_incomplete_ = false, has_found_named_ = false;
};

}  // namespace

int discard(const config::Source& source, const DiscardOptions& options, std::istream* terminal,
            std::ostream& out, std::ostream& err) {
  if (options.all != options.visit.selector.takes_all())
    return fail_with(2, err,
                     "discard takes either a selector (--reason, --group, --id, --older-than, --match, "
                     "--store-unavailable) or --all");
  const bool asks = !options.yes && !options.dry_run;
  if (asks && terminal == nullptr)
    return fail_with(2, err, "there is no terminal to ask at: add --yes, or try --dry-run");
  config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  const auto config = std::make_shared<const config::Config>(std::move(loaded.config));
  std::unique_ptr<Archive> archive;
  if (options.save_dir && !options.dry_run) {
    if (const auto made = make_save_folder(*options.save_dir); !made) return fail_with(2, err, made.error());
    auto search = ObjectSearch::open(*config);
    if (!search) return fail_with(1, err, search.error());
    archive = std::make_unique<Archive>(*options.save_dir, std::move(search.value()));
  }
  Discarding discarding(config, options, err);
  QueueSummary summary(options.visit.selector.options());
  int code = asks || options.dry_run ? discarding.count(summary) : 0;
  const bool goes_on = code == 0 && !options.dry_run && discarding.selected() != 0;
  if (goes_on && asks) {
    err << summary.text()
        << fmt::format("\nDiscard {} from '{}' for good? [y/N] ", counted(discarding.selected(), "message"),
                       printable(options.visit.queue))
        << std::flush;
    std::string answer;
    std::getline(*terminal, answer);
    if (answer != "y" && answer != "Y" && answer != "yes") return fail_with(1, err, "nothing was discarded");
  }
  if (goes_on) code = discarding.run(archive.get());
  discarding.report(summary, out);
  return code == 0 && discarding.is_incomplete() ? 1 : code;
}

}  // namespace bellhop
