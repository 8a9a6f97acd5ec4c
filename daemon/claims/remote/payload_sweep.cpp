#include "daemon/claims/remote/payload_sweep.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <future>
#include <set>
#include <span>

#include "config/units.h"
#include "daemon/base/printable.h"
#include "daemon/base/shell_word.h"
#include "daemon/claims/remote/kept_versions.h"
#include "daemon/claims/remote/remote_probe.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

// So many removals are queued at a time. If all of them fail, the others would too.
constexpr size_t removal_batch_max = 250;

// Whether bellhop gives an object this name behind the prefix: a payload's, or a probe's that stayed behind.
bool is_own_name(std::string_view name) {
  if (name.starts_with(probe_name_prefix)) name.remove_prefix(std::string_view(probe_name_prefix).size());
  return proto::is_own_name(name);
}

// A service that does not know a date may write the year 1 or 1970.
bool was_written_by(const ListedObject& object, std::time_t time) {
  return object.written_at && *object.written_at > 0 && *object.written_at <= time;
}

// As the probe finds it, but by a payload that is there, so that nothing is written.
Lifetime lifetime_of(const std::shared_ptr<RemoteCore>& core, const ListedObject& payload) {
  const Dialect& dialect = *core->dialect;
  if (!dialect.tells_expiry()) {
    Result<RemoteRequest> rules = dialect.get_lifecycle_rules();
    if (!rules) return Error{rules.error()};
    return dialect.lifetime_ms_by_rules(wait_for_call(core, core->call(std::move(rules.value()))));
  }
  if (!payload.written_at) return Error{"there is no payload whose expiry the service could name"};
  const std::string key = payload.name.substr(dialect.place().prefix.size());
  const RemoteAnswer answer = wait_for_call(core, core->call("HEAD", key, Operation::head));
  if (!answer.ok()) return Error{core->problem(answer, "HEAD")};
  const auto expires_at = dialect.expires_at(answer);
  return expires_at ? std::optional(whole_days_ms(*payload.written_at, *expires_at)) : std::nullopt;
}

class PayloadSweep {
 public:
  PayloadSweep(const std::shared_ptr<RemoteCore>& core, uint64_t age_ms, const SweepJob& job)
      : core_(core), prefix_(core->dialect->place().prefix), age_ms_(age_ms), job_(job) {}

  int run() {
    const Result<void> listed =
        visit_pages(core_, [this](const ObjectPage& page, std::time_t now) { return sweep_page(page, now); });
    job_.show_progress("");
    job_.out << sweep_heading(*core_) << ": " << removed_ << " objects older than "
             << config::show_time(age_ms_) << " (" << removed_bytes_ << " bytes) " << verb() << ", " << kept_
             << " objects left";
    if (spooled_ != 0) job_.out << " (" << spooled_ << " of them for spooled messages)";
    if (foreign_ != 0) job_.out << ", and " << foreign_ << " that bellhop did not write";
    job_.out << '\n';
    if (has_versioning_ && removed_ != 0) warn_of_versions();
    if (failed_ != 0)
      complain(fmt::format("{} objects could not be removed; the first: {}", failed_, first_failure_));
    if (locked_ != 0)
      complain(
          fmt::format("{} objects are locked by a write-once policy or a hold, and stay until a sweep after "
                      "that has ended; the first: {}",
                      locked_, first_locked_));
    if (has_given_up_) complain("the sweep ended early, because nothing could be removed");
    if (!listed) complain(listed.error());
    return failed_ == 0 && locked_ == 0 && listed ? 0 : 1;
  }

 private:
  const char* verb() const { return job_.dry_run ? "would be removed" : "removed"; }
  void complain(const std::string& problem) const {
    job_.err << "store '" << core_->name << "': " << printable_line(problem) << '\n';
  }

  void warn_of_versions() const {
    complain(fmt::format(
        "warning: the {} has versioning, so these objects stay as old versions and are still billed. bellhop "
        "deletes no versions. Make sure that a lifecycle rule has {}; `bellhop sweep {} --dry-run` prints a "
        "suitable rule",
        core_->dialect->place().noun, core_->dialect->rule_for_old_versions(), shell_word(core_->name)));
  }

  bool sweep_page(const ObjectPage& page, std::time_t now) {
    const std::time_t written_by = now - static_cast<std::time_t>((age_ms_ + 999) / 1000);
    std::vector<const ListedObject*> old;
    for (const ListedObject& object : page.objects) {
      if (!object.name.starts_with(prefix_) || object.name == prefix_) continue;
      const std::string name = object.name.substr(prefix_.size());
      if (!is_own_name(name)) {
        foreign_++;
      } else if (age_ms_ != 0 && !was_written_by(object, written_by)) {
        kept_++;
      } else if (job_.spared.contains(name)) {
        kept_++;
        spooled_++;
      } else {
        old.push_back(&object);
      }
    }
    for (size_t at = 0; at < old.size() && !has_given_up_; at += removal_batch_max)
      remove(std::span(old).subspan(at, std::min(removal_batch_max, old.size() - at)));
    listed_ += page.objects.size();
    job_.show_progress(fmt::format("{} objects listed, {} {}", listed_, removed_, verb()));
    return !has_given_up_;
  }

  std::string key_of(const ListedObject& object) const { return object.name.substr(prefix_.size()); }

  // Returns no answers in a dry run.
  std::vector<RemoteAnswer> send_removals(std::span<const ListedObject*> objects) const {
    std::vector<std::shared_ptr<RemoteCall>> calls;
    for (size_t at = 0; at < objects.size() && !job_.dry_run; ++at)
      calls.push_back(core_->call("DELETE", key_of(*objects[at]), Operation::remove));
    return wait_for_calls(core_, calls);
  }

  // The same for the first batch, whose newest object also shows whether the bucket keeps versions. An older
  // one may have been written before versioning was turned on.
  std::vector<RemoteAnswer> send_first_removals(std::span<const ListedObject*> objects) {
    const auto newest = std::ranges::max_element(objects, {}, &ListedObject::written_at);
    const std::string key = key_of(**newest);
    const RunCall run = [this](const std::shared_ptr<RemoteCall>& call) {
      return wait_for_call(core_, call);
    };
    const RemoteAnswer before = run(core_->call("HEAD", key, Operation::head));
    std::vector<RemoteAnswer> answers = send_removals(objects);
    const RemoteAnswer* const removal =
        job_.dry_run ? nullptr : &answers[static_cast<size_t>(newest - objects.begin())];
    has_versioning_ = keeps_version(*core_, key, Operation::head, before, removal, run);
    return answers;
  }

  void remove(std::span<const ListedObject*> objects) {
    // Until an object has gone, a batch may have shown nothing.
    const std::vector<RemoteAnswer> answers =
        removed_ == 0 ? send_first_removals(objects) : send_removals(objects);
    const uint64_t failed_before = failed_;
    for (size_t at = 0; at < objects.size(); ++at) {
      // A missing one was taken by a rule, by another sweep, or by an attempt whose answer was lost.
      if (job_.dry_run || answers[at].ok() || outcome_of(answers[at]) == RemoteOutcome::missing) {
        removed_++;
        removed_bytes_ += objects[at]->size_bytes;
      } else if (answers[at].error.kind == ServiceError::Kind::locked) {
        // It says nothing about the others, whose locks may have ended.
        if (locked_++ == 0) first_locked_ = core_->problem(answers[at], "DELETE " + objects[at]->name);
      } else if (failed_++ == 0) {
        first_failure_ = core_->problem(answers[at], "DELETE " + objects[at]->name);
      }
    }
    has_given_up_ = failed_ - failed_before == removal_batch_max;
  }

  const std::shared_ptr<RemoteCore>& core_;
  const std::string prefix_;
  const uint64_t age_ms_;
  const SweepJob& job_;
  uint64_t listed_ = 0, removed_ = 0, removed_bytes_ = 0, kept_ = 0, spooled_ = 0, foreign_ = 0, failed_ = 0;
  uint64_t locked_ = 0;
  std::string first_failure_, first_locked_;
  bool has_given_up_ = false, has_versioning_ = false;
};

}  // namespace

std::vector<RemoteAnswer> wait_for_calls(const std::shared_ptr<RemoteCore>& core,
                                         const std::vector<std::shared_ptr<RemoteCall>>& calls) {
  std::vector<std::future<RemoteAnswer>> futures;
  for (const auto& call : calls) {
    std::promise<RemoteAnswer> promise;
    futures.push_back(promise.get_future());
    call->done = [promise = std::move(promise)](RemoteAnswer answer) mutable {
      promise.set_value(std::move(answer));
    };
  }
  core->loop->post([core, calls] {
    for (const auto& call : calls) core->client->start(call);
  });
  std::vector<RemoteAnswer> answers;
  answers.reserve(futures.size());
  for (auto& future : futures) answers.push_back(future.get());
  return answers;
}

RemoteAnswer wait_for_call(const std::shared_ptr<RemoteCore>& core, const std::shared_ptr<RemoteCall>& call) {
  return std::move(wait_for_calls(core, {call})[0]);
}

Result<void> visit_pages(const std::shared_ptr<RemoteCore>& core, const PageVisitor& visit,
                         const std::string& key_prefix, std::string marker) {
  std::set<std::string> markers{marker};
  while (true) {
    const RemoteAnswer answer =
        wait_for_call(core, core->call(core->dialect->list(marker, key_prefix), Operation::list));
    if (!answer.ok()) return Error{core->problem(answer, "GET (list objects)")};
    const ObjectPage page = core->dialect->page_of(answer);
    if (page.is_truncated && !markers.insert(page.next_marker).second)
      return Error{"the service's list of objects does not advance"};
    if (!visit(page, http_date(answer.date).value_or(std::time(nullptr))) || !page.is_truncated) return {};
    marker = page.next_marker;
  }
}

std::string sweep_heading(const RemoteCore& core) {
  const Dialect::Place place = core.dialect->place();
  return fmt::format("store '{}', {} '{}', prefix '{}'", core.name, place.noun, place.name, place.prefix);
}

int sweep_payloads(const std::shared_ptr<RemoteCore>& core, uint64_t age_ms, const SweepJob& job) {
  return PayloadSweep(core, age_ms, job).run();
}

Result<StoreUsage> usage_of(const std::shared_ptr<RemoteCore>& core) {
  const std::string prefix = core->dialect->place().prefix;
  StoreUsage usage;
  ListedObject newest;
  const Result<void> listed = visit_pages(core, [&](const ObjectPage& page, std::time_t now) {
    for (const ListedObject& object : page.objects) {
      if (!object.name.starts_with(prefix) || !is_own_name(object.name.substr(prefix.size()))) continue;
      const std::time_t written_at = object.written_at.value_or(0);
      usage.add(written_at > 0 ? std::optional(now - written_at) : std::nullopt, object.size_bytes);
      if (written_at > newest.written_at.value_or(0)) newest = object;
    }
    return true;
  });
  if (!listed) return Error{"store '" + core->name + "': " + listed.error()};
  usage.retention = lifetime_of(core, newest);
  usage.retention_source = fmt::format("by the {}'s lifecycle rules", core->dialect->place().noun);
  if (core->dialect->tells_expiry() && usage.retention && !usage.retention.value())
    usage.retention_caveat = "a provider need not announce an expiry";
  return usage;
}

std::string danger_of_rule(const std::shared_ptr<RemoteCore>& core, const SweepJob& job) {
  const Dialect::Place place = core->dialect->place();
  const std::string& prefix = place.prefix;
  if (prefix.empty())
    return fmt::format("the store has no prefix, so a rule would expire every object of the {}", place.noun);
  if (!prefix.ends_with('/'))
    return "the prefix does not end in '/', so a rule would expire every object whose name begins with '" +
           prefix + "'";
  std::string foreign;
  uint64_t count = 0;
  const Result<void> listed =
      visit_pages(core, [&prefix, &foreign, &count, &job](const ObjectPage& page, std::time_t) {
        for (const ListedObject& object : page.objects) {
          // The prefix alone is the folder that a console makes.
          if (!object.name.starts_with(prefix) || object.name == prefix) continue;
          if (is_own_name(std::string_view(object.name).substr(prefix.size()))) continue;
          foreign = object.name;
          return false;
        }
        count += page.objects.size();
        job.show_progress(fmt::format("{} objects listed, all of them bellhop's", count));
        return true;
      });
  job.show_progress("");
  if (!listed) return "bellhop cannot see what else is under the prefix: " + printable_line(listed.error());
  if (foreign.empty()) return {};
  return "a rule would also expire '" + printable(foreign) + "', which bellhop did not write";
}

}  // namespace bellhop
