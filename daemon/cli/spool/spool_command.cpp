#include "daemon/cli/spool/spool_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <ostream>

#include "daemon/base/json_output.h"
#include "daemon/base/problem_lines.h"
#include "daemon/claims/transforms.h"
#include "daemon/cli/inspect/field_json.h"
#include "daemon/cli/inspect/payload_output.h"
#include "daemon/cli/inspect/words.h"
#include "daemon/cli/spool_access.h"
#include "daemon/os/errno_text.h"
#include "daemon/spool/disk/payload_folder.h"
#include "daemon/uploads/local_store.h"
#include "proto/itinerary.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

std::string line_of(const Json& json) {
  return json_output(json, -1);
}

Json entry_json(const SpoolEntry& entry) {
  Json out{{"id", entry.id},
           {"state", entry.is_set_aside ? "set_aside" : "waiting"},
           {"vhost", json_text(entry.vhost)},
           {"exchange", json_text(entry.exchange)},
           {"routing_key", json_text(entry.routing_key)},
           {"message_id", json_text(entry.message_id)},
           {"body_bytes", entry.body_bytes},
           {"payload_bytes", entry.payload_bytes},
           {"accepted_at", proto::utc_seconds(static_cast<int64_t>(entry.accepted_ms / 1000))},
           {"age_seconds", entry.age_ms / 1000}};
  if (entry.is_set_aside) out["reason"] = json_text(entry.reason);
  if (!entry.refusal.empty()) out["refusal"] = json_text(entry.refusal);
  if (entry.is_damaged) out["damaged"] = true;
  if (!entry.is_set_aside) out["waits_for"] = entry.upload_route.empty() ? "broker" : "upload";
  if (!entry.upload_route.empty()) out["upload_route"] = json_text(entry.upload_route);
  if (!entry.local_store.empty()) out["upload_store"] = json_text(entry.local_store);
  return out;
}

std::string state_text(const SpoolEntry& entry, const config::Config& config) {
  if (entry.is_set_aside) return "set aside";
  if (!entry.local_store.empty())
    return "waiting for its upload to store '" + printable(entry.local_store) + "'";
  if (!entry.upload_route.empty())
    return "waiting behind an upload of route '" + printable(entry.upload_route) + "'";
  return config.always_spools() ? "waiting for the broker" : "waiting";
}

std::string entry_line(const SpoolEntry& entry, const config::Config& config) {
  const std::string& reason = entry.is_set_aside ? entry.reason : entry.refusal;
  return fmt::format("{}  {}  {} old  vhost '{}' exchange '{}' key '{}'  {}{}\n", entry.id,
                     state_text(entry, config), time_in_words(static_cast<int64_t>(entry.age_ms / 1000)),
                     printable(entry.vhost), printable(entry.exchange), printable(entry.routing_key),
                     bytes_in_words(entry.payload_bytes), reason.empty() ? "" : "  " + printable(reason));
}

// Empty: nothing is.
std::string what_is_wrong(const SpoolOptions& options) {
  const std::string& action = options.action;
  if (action != "list" && action != "show" && action != "retry" && action != "drop" && action != "export")
    return "there is no action '" + printable(action) + "', allowed: list, show, retry, drop, export";
  if ((action == "drop" || action == "retry") && options.is_id_given && !options.id)
    return "the ID is empty; give a message's number from `bellhop spool list`, or leave the ID out";
  if (action == "show" && !options.id) return "show needs an ID; `bellhop spool list` has them";
  if (action == "retry" && options.waiting) return "retry is for set-aside messages: leave out --waiting";
  if (action == "drop" && !options.id && !options.waiting && !options.set_aside)
    return "drop removes messages for good, so say which: an ID, --set-aside or --waiting";
  if ((action == "export") == options.to.empty())
    return "export needs --to DIR, and no other action takes it";
  if (action != "show" && !options.save.empty()) return "--save is for show; export takes --to DIR";
  if (action != "list" && action != "export" && options.limit != 0) return "--limit is for list and export";
  return {};
}

class SpoolCommand {
 public:
  SpoolCommand(const config::Config& config, const SpoolOptions& options, SpoolAccess access,
               std::ostream& out, std::ostream& err)
      : config_(config), options_(options), access_(std::move(access)), out_(out), err_(err) {
    request_.action = options.action == "show" || options.action == "export" ? "read" : options.action;
    request_.which = {options.id, options.vhost, std::nullopt};
    if (options.waiting != options.set_aside) request_.which.is_set_aside = options.set_aside;
  }

  int run() {
    const bool exports = !folder_.empty();
    if (exports && ::mkdir(folder_.c_str(), 0700) != 0 && errno != EEXIST)
      return problem(folder_ + ": " + errno_text(errno));
    if (auto asked = ask_for_all(); !asked) return problem(asked.error());
    if (options_.id && count_ == 0 && code_ == 0)
      return problem(
          fmt::format("the spool has no message {} to {}{}", *options_.id, options_.action,
                      options_.action == "retry" ? "; retry takes only messages that are set aside" : ""));
    // The next command may drop the originals.
    if (exports && ::syncfs(FileDescriptor(::open(folder_.c_str(), O_RDONLY | O_CLOEXEC)).get()) != 0)
      return problem(folder_ + ": " + errno_text(errno));
    sum_up();
    return code_;
  }

 private:
  Result<void> ask_for_all() {
    while (out_) {
      auto page = access_(request_);
      if (!page) return Error{page.error()};
      SpoolAnswer& got = page.value();
      if (got.damaged_files != 0 && request_.after_id == 0)
        err_ << "bellhop: " << (config_.spool ? config_.spool->path : "the spool") << " has "
             << counted(got.damaged_files, "damaged file") << ", which this command leaves out\n";
      count_ += got.changed;
      if (got.still_damaged != 0)
        problem("retry leaves " + counted(got.still_damaged, "damaged message") +
                " set aside; use `bellhop spool export` and `bellhop spool drop`");
      if (got.entries.empty()) return {};
      request_.after_id = got.entries.back().id;
      for (size_t i = 0; i < got.entries.size(); ++i) {
        const SpoolEntry& entry = got.entries[i];
        if (i >= got.messages.size()) {
          out_ << (options_.json ? line_of(entry_json(entry)) : entry_line(entry, config_));
        } else if (auto taken = take(entry, std::move(got.messages[i])); !taken) {
          if (!has_been_uploaded(entry)) problem(fmt::format("message {}: {}", entry.id, taken.error()));
          continue;
        }
        if (++count_ == options_.limit) return {};
      }
    }
    return Error{"the output cannot be written"};
  }

  // Its local payload has gone, and the message now has a higher ID, if the spool still has it.
  bool has_been_uploaded(const SpoolEntry& entry) const {
    if (entry.local_store.empty()) return false;
    const auto page = access_({"list", {entry.id, std::nullopt, std::nullopt}});
    return page && page.value().entries.empty();
  }

  // A local payload is packed as its real store would have it, so that store's identities open it.
  Result<FoundObject> find_payload(const SpoolEntry& entry, const WantedObject& wanted) {
    if (entry.local_store.empty()) return search_->find({wanted}).front();
    if (local_.backend == nullptr)
      local_.backend = make_local_store(PayloadFolder(config_.spool.value_or(config::Spool()).path).path());
    const auto real = std::ranges::find(config_.stores, entry.local_store, &config::Store::name);
    if (real != config_.stores.end()) {
      auto transforms = Transforms::of(*real, config_.limits);
      if (!transforms) return Error{transforms.error()};
      local_.backend->use_transforms(std::move(transforms.value()));
    }
    return find_in(local_, wanted.key);
  }

  // Shows or exports one.
  Result<void> take(const SpoolEntry& entry, SpooledPublish publish) {
    if (entry.is_damaged)
      problem(fmt::format("message {} is damaged, so it may differ from what was published", entry.id));
    if (search_ == nullptr) {
      auto opened = ObjectSearch::open(config_);
      if (!opened) return Error{opened.error()};
      search_ = std::move(opened.value());
    }
    Incoming message;
    message.exchange = entry.exchange;
    message.routing_key = entry.routing_key;
    message.header = std::move(publish.header);
    message.body = std::move(publish.body);
    const MessageView view(message);
    std::optional<ClaimReport> report;
    if (const auto& wanted = view.claim()) {
      const auto found = find_payload(entry, *wanted);
      if (!found) return Error{found.error()};
      if (!found.value().is_there() && has_been_uploaded(entry)) return Error{"it has just been uploaded"};
      report = ClaimReport{wanted->key, found.value(), wanted->headers.expected, {}};
    }
    const ClaimReport* const claim = report ? &*report : nullptr;
    const FoundObject* const object = report ? &report->object : nullptr;
    const int64_t now_s = std::time(nullptr);
    Json json = entry_json(entry);
    json["mandatory"] = publish.mandatory;
    json.update(json_of(view, entry.id, claim, now_s));
    json.erase("number");
    json.erase("redelivered");
    if (!folder_.empty()) {
      const std::string stem = fmt::format("{}/{:012}", folder_, entry.id);
      if (auto saved = save_text(line_of(json), stem + ".json"); !saved) return saved;
      auto saved = save_payload(view, object, *search_, stem + ".payload");
      if (!saved || options_.action == "export") return saved;
    }
    const auto start = payload_start(view, object, *search_);
    if (start) json["payload"] = json_of(start.value());
    if (options_.json)
      out_ << line_of(json);
    else
      out_ << entry_line(entry, config_) << in_words(view, entry.id, claim, now_s)
           << (start ? "  payload\n" + in_words(start.value()) : "");
    return start ? Result<void>() : Error{start.error()};
  }

  void sum_up() {
    const std::string& action = options_.action;
    if (action == "show" || (action == "list" && options_.json)) return;
    if (options_.json)
      out_ << line_of({{"messages", count_}});
    else
      out_ << counted(count_, "message")
           << (action == "retry"    ? " put back to wait"
               : action == "drop"   ? " dropped"
               : action == "export" ? " exported to " + folder_
                                    : "")
           << '\n';
  }

  int problem(const std::string& text) {
    err_ << "bellhop: " << printable(text, 2000) << '\n';
    return code_ = 1;
  }

  const config::Config& config_;
  const SpoolOptions& options_;
  const std::string folder_ = options_.to + options_.save;  // at most one of them is given
  const SpoolAccess access_;
  std::ostream& out_;
  std::ostream& err_;
  SpoolRequest request_;
  InspectedStore local_;
  std::unique_ptr<ObjectSearch> search_;
  uint64_t count_ = 0;
  int code_ = 0;
};

}  // namespace

int spool_command(const config::Source& source, const SpoolOptions& options, std::ostream& out,
                  std::ostream& err) {
  config::Loaded loaded = config::load(source);
  // The other two also read the stores.
  if (!loaded.errors.empty() && what_is_wrong(options).empty() && options.action != "show" &&
      options.action != "export") {
    if (auto access = reach_running_spool(source))
      return SpoolCommand(loaded.config, options, std::move(*access), out, err).run();
  }
  if (loaded.errors.empty() && !loaded.config.spool)
    loaded.errors.push_back("bellhop: " + source.name + " has no section `spool`");
  if (const std::string wrong = what_is_wrong(options); !wrong.empty())
    loaded.errors.push_back("bellhop: " + wrong);
  if (print_errors(err, loaded.errors)) return 2;
  auto access = reach_spool(loaded.config);
  if (!access) return fail_with(1, err, access.error());
  return SpoolCommand(loaded.config, options, std::move(access.value()), out, err).run();
}

}  // namespace bellhop
