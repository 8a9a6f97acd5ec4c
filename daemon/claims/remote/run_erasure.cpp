#include "daemon/claims/remote/run_erasure.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "daemon/claims/digest.h"
#include "daemon/claims/key_prefix.h"
#include "daemon/claims/remote/payload_sweep.h"
#include "daemon/claims/remote/remote_probe.h"
#include "daemon/claims/remote/transfer.h"

namespace bellhop {

namespace {

// So many requests are queued at a time. If all of them fail, the others would too.
constexpr size_t run_requests_max = 250;

// A service that ignores the prefix must not get other runs' objects erased.
void add_run_objects(const RemoteCore& core, const ObjectPage& page, const std::string& key_prefix,
                     RunObjects& found) {
  const std::string store_prefix = core.dialect->place().prefix;
  for (const ListedObject& object : page.objects) {
    if (!object.name.starts_with(store_prefix)) continue;
    std::string name = object.name.substr(store_prefix.size());
    if (key_prefix_of(name) != key_prefix) continue;
    found.objects.push_back(
        {RunObject::Kind::payload, key_prefix, std::move(name), object.size_bytes, object.written_at});
  }
}

Result<void> list_some_runs(const std::shared_ptr<RemoteCore>& core, std::span<const std::string> prefixes,
                            RunObjects& found) {
  std::vector<std::shared_ptr<RemoteCall>> calls;
  for (const std::string& prefix : prefixes)
    calls.push_back(core->call(core->dialect->list("", prefix), Operation::list));
  const std::vector<RemoteAnswer> answers = wait_for_calls(core, calls);
  for (size_t at = 0; at < prefixes.size(); ++at) {
    if (!answers[at].ok()) return Error{core->problem(answers[at], "GET (list objects)")};
    const auto add = [&](const ObjectPage& page, std::time_t) {
      add_run_objects(*core, page, prefixes[at], found);
      return true;
    };
    const ObjectPage first = core->dialect->page_of(answers[at]);
    add(first, 0);
    if (!first.is_truncated) continue;
    if (auto rest = visit_pages(core, add, prefixes[at], first.next_marker); !rest) return rest;
  }
  return {};
}

// What the service tells before a removal. An older object may have been written before versioning was
// turned on, so the newest is asked.
std::string why_removals_stay(const std::shared_ptr<RemoteCore>& core,
                              const std::vector<RunObject>& objects) {
  const Dialect& dialect = *core->dialect;
  if (auto settings = dialect.get_removal_settings())
    return dialect.kept_by_settings(wait_for_call(core, core->call(std::move(*settings))));
  if (objects.empty()) return {};
  const RunObject& newest = *std::ranges::max_element(objects, {}, &RunObject::written_at_s);
  if (newest.kind != RunObject::Kind::payload) return {};
  const RemoteAnswer answer = wait_for_call(core, core->call("HEAD", newest.name, Operation::head));
  return answer.ok() && dialect.shows_versioning(Operation::head, answer) ? "has versioning" : "";
}

// Asking for the bucket's settings or its old versions would need further permissions.
Result<std::string> why_test_object_stays(const std::shared_ptr<RemoteCore>& core) {
  constexpr std::string_view text = "bellhop erase writes and removes this";
  const std::string key = probe_name_prefix + core->keys.next();
  const auto write = core->call(core->dialect->put(key, md5_of(as_bytes(text))), Operation::put);
  write->request.body = std::make_shared<TextBody>(std::string(text));
  if (core->dialect->signs_payloads()) write->request.sha256 = sha256_hex(as_bytes(text));
  const RemoteAnswer written = wait_for_call(core, write);
  if (!written.ok()) return Error{core->problem(written, "PUT of a test object")};
  const RemoteAnswer removed = wait_for_call(core, core->call("DELETE", key, Operation::remove));
  if (!removed.ok()) return Error{core->problem(removed, "DELETE of the test object " + key)};
  if (core->dialect->shows_versioning(Operation::put, written)) return std::string("has versioning");
  return core->dialect->kept_by_removal(removed);
}

std::shared_ptr<RemoteCall> removal_of(const RemoteCore& core, const RunObject& object) {
  auto abort =
      object.upload_id.empty() ? std::nullopt : core.dialect->abort_parts(object.name, object.upload_id);
  return abort ? core.call(std::move(*abort), Operation::remove)
               : core.call("DELETE", object.name, Operation::remove);
}

struct RunRemovals {
  uint64_t failed = 0;
  std::string first_failure = {}, why_kept = {};

  // False: none of them has gone.
  bool remove(const std::shared_ptr<RemoteCore>& core, std::span<RunObject> objects) {
    std::vector<std::shared_ptr<RemoteCall>> calls;
    for (const RunObject& object : objects) calls.push_back(removal_of(*core, object));
    const std::vector<RemoteAnswer> answers = wait_for_calls(core, calls);
    for (size_t at = 0; at < objects.size(); ++at) {
      const RemoteAnswer& answer = answers[at];
      objects[at].is_erased = answer.ok() || outcome_of(answer) == RemoteOutcome::missing ||
                              answer.error.kind == ServiceError::Kind::no_upload;
      if (answer.ok() && why_kept.empty()) why_kept = core->dialect->kept_by_removal(answer);
      if (!objects[at].is_erased && failed++ == 0)
        first_failure = core->problem(answer, "DELETE " + objects[at].name);
    }
    return std::ranges::any_of(objects, &RunObject::is_erased);
  }
};

}  // namespace

RunObjects list_run_objects(const std::shared_ptr<RemoteCore>& core, const RunSearch& search) {
  const std::vector<std::string> prefixes(search.prefixes.begin(), search.prefixes.end());
  RunObjects found;
  for (size_t at = 0; at < prefixes.size(); at += run_requests_max) {
    search.show_count(at);
    const auto some = std::span(prefixes).subspan(at, std::min(run_requests_max, prefixes.size() - at));
    if (const auto listed = list_some_runs(core, some, found); !listed) {
      found.problems.push_back("it cannot be listed: " + listed.error());
      break;
    }
  }
  return found;
}

RunObjects erase_run_objects(const std::shared_ptr<RemoteCore>& core, std::vector<RunObject> objects,
                             bool dry_run, const ShowCount& show_count) {
  RunObjects done{std::move(objects)};
  RunRemovals removals{.why_kept = why_removals_stay(core, done.objects)};
  if (done.objects.empty() && !dry_run && !core->dialect->get_removal_settings()) {
    const auto why = why_test_object_stays(core);
    if (!why) return {{}, {"bellhop cannot tell whether it keeps deleted payloads: " + why.error()}};
    removals.why_kept = why.value();
  }
  for (size_t at = 0; at < done.objects.size() && !dry_run; at += run_requests_max) {
    show_count(at);
    const size_t count = std::min(run_requests_max, done.objects.size() - at);
    if (!removals.remove(core, std::span(done.objects).subspan(at, count))) break;
  }
  if (removals.failed != 0)
    done.problems.push_back(fmt::format("{} of its objects cannot be removed; the first failure: {}",
                                        std::ranges::count(done.objects, false, &RunObject::is_erased),
                                        removals.first_failure));
  if (!removals.why_kept.empty())
    done.problems.push_back(fmt::format(
        "a deleted payload may still be recovered, because the {} {}. bellhop deletes no old versions, so "
        "delete them yourself, or wait until the service does",
        core->dialect->place().noun, removals.why_kept));
  return done;
}

}  // namespace bellhop
