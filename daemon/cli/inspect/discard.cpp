#include "daemon/cli/inspect/discard.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <nlohmann/json.hpp>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/cli/inspect/command_events.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/payload_output.h"
#include "daemon/cli/inspect/queue_summary.h"
#include "daemon/cli/inspect/saved_folder.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

namespace {

// Writes the files of `peek --save`, durably. Their numbers go on after those of an earlier call.
class Archive {
 public:
  Archive(std::string folder, std::unique_ptr<ObjectSearch> search)
      : folder_(std::move(folder)), search_(std::move(search)) {}

  Result<void> save(const MessageView& view, uint64_t number, const std::string& queue,
                    const std::string& vhost) {
    std::string json_path, payload_path;
    do {
      json_path = fmt::format("{}/{:04}.json", folder_, ++last_);
      payload_path = fmt::format("{}/{:04}.payload", folder_, last_);
    } while (::access(json_path.c_str(), F_OK) == 0 || ::access(payload_path.c_str(), F_OK) == 0);
    const auto claim = claim_report_of(view, *search_);
    // The payload comes first, so a .json stands only beside a whole one.
    if (auto saved = save_payload(view, claim ? &claim->object : nullptr, *search_, payload_path); !saved)
      return saved;
    auto json = json_of(view, number, claim ? &*claim : nullptr, std::time(nullptr));
    if (auto added = add_replay_members(json, view, queue, vhost, payload_path); !added) return added;
    if (auto saved = save_text(json_output(json), json_path); !saved) return saved;
    for (const std::string& path : {payload_path, json_path, folder_}) {
      const FileDescriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
      if (!file.is_open() || ::fsync(file.get()) != 0) return Error{path + ": " + errno_text(errno)};
    }
    return {};
  }

 private:
  const std::string folder_;
  const std::unique_ptr<ObjectSearch> search_;
  uint64_t last_ = 0;
};

class Discarding {
 public:
  Discarding(std::shared_ptr<const config::Config> config, const DiscardOptions& options, std::ostream& err)
      : config_(std::move(config)), options_(options), visit_(options.visit), err_(err) {
    if (visit_.count == 0) visit_.count = UINT64_MAX;
    visit_.prints_each = false;
    visit_.needs_queue = true;
  }

  // Changes nothing. A later run() takes only the messages that were counted here.
  int count(QueueSummary& summary) {
    uint64_t selected = 0;
    visit_.may_be_incomplete = !options_.dry_run;
    const int code = visit_queue(
        *config_, visit_, err_, [](const VisitedQueue&) {},
        [&](const MessageView& view, uint64_t) {
          ++selected;
          if (!options_.dry_run) shown_.add(view.message());
          summary.add(view);
          return Visited::stays;
        });
    visit_.count = selected;
    visit_.only = &shown_;
    return code;
  }
  uint64_t selected() const { return visit_.count; }

  int run(Archive* archive) {
    const config::RoutingTable routing(config_);
    std::optional<CommandEvents> events;
    std::string vhost;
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
  const std::shared_ptr<const config::Config> config_;
  const DiscardOptions& options_;
  VisitOptions visit_;
  std::ostream& err_;
  MessageSet shown_;
  uint64_t discarded_ = 0, staying_ = 0;
};

}  // namespace

int discard(const config::Source& source, const DiscardOptions& options, std::istream* terminal,
            std::ostream& out, std::ostream& err) {
  if (options.all != options.visit.selector.takes_all())
    return fail_with(
        2, err, "discard takes either a selector (--reason, --group, --id, --older-than, --match) or --all");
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
  return code;
}

}  // namespace bellhop
