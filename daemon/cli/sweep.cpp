#include "daemon/cli/sweep.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "config/units.h"
#include "daemon/app/spool_claims.h"
#include "daemon/base/problem_lines.h"
#include "daemon/cli/spool_access.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

// The objects that this host's spooled messages stand for. A message may stay there beyond `max_age`, and an
// object in a bucket cannot be given a new date.
Result<std::set<std::string>> spooled_objects(const config::Config& config) {
  std::set<std::string> names;
  if (!config.spool || (::access((config.spool->path + "/lock").c_str(), F_OK) != 0 && errno == ENOENT))
    return names;
  const Result<SpoolAccess> spool = reach_spool(config);
  if (!spool) return Error{spool.error()};
  for (SpoolRequest request{"read", {}};;) {
    const Result<SpoolAnswer> page = spool.value()(request);
    if (!page) return Error{page.error()};
    if (page.value().entries.empty()) return names;
    request.after_id = page.value().entries.back().id;
    for (const SpooledPublish& message : page.value().messages) {
      const Bytes body = message.body;
      if (proto::framing_of(body) == proto::Framing::claim)
        names.insert(proto::object_name(std::string(as_text(body.subspan(proto::claim_prefix_bytes)))));
    }
  }
}

// A terminal gets one line that changes. A job's log gets a line for every tenth page.
std::function<void(const std::string&)> progress_display(std::ostream& out) {
  if (::isatty(STDERR_FILENO) == 1)
    return [](const std::string& text) { (void)std::fprintf(stderr, "\r\033[K%s", text.c_str()); };
  return [&out, pages = uint64_t{0}](const std::string& text) mutable {
    if (!text.empty() && ++pages % 10 == 0) out << text << '\n' << std::flush;
  };
}

}  // namespace

int sweep(const config::Source& source, const std::string& store_name, const SweepOptions& options,
          std::ostream& out, std::ostream& err, DriverTable drivers) {
  std::optional<uint64_t> older_than_ms;
  if (options.older_than) {
    const Result<uint64_t> time = config::parse_time_ms(*options.older_than);
    if (!time) return fail_with(2, err, "--older-than: '" + *options.older_than + "' " + time.error());
    older_than_ms = time.value();
  }
  const config::Loaded loaded = config::load(source);
  if (print_errors(err, loaded.errors)) return 2;
  for (const config::Store& store : loaded.config.stores) {
    if (store.name != store_name) continue;
    const auto driver = drivers(store);
    if (const auto mount = driver->check_mount(); !mount) return fail_with(1, err, mount.error());
    if (driver->traits.touch && !options.dry_run) {
      if (const auto renewed = renew_payloads_at_rest(loaded.config, store.name, driver->traits.touch);
          !renewed)
        return fail_with(1, err, renewed.error());
    }
    SweepJob job{older_than_ms, options.dry_run, out, err, options.payloads, {}, progress_display(out)};
    job.all_stores = loaded.config.stores;
    if (driver->traits.sweeps_on_request && options.payloads) {
      auto spared = spooled_objects(loaded.config);
      if (!spared)
        return fail_with(
            1, err,
            "nothing is removed, because the spool cannot say which payloads it needs: " + spared.error());
      job.spared = std::move(spared.value());
    }
    return driver->sweep(job);
  }
  return fail_with(2, err, source.name + " has no store '" + store_name + "'");
}

}  // namespace bellhop
