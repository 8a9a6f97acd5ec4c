#include "daemon/cli/check_stores.h"

#include <spdlog/spdlog.h>

#include "daemon/claims/drivers/driver_table.h"
#include "daemon/cli/report.h"

namespace bellhop {

int check_stores(const config::Source& source, std::ostream& out) {
  spdlog::set_level(spdlog::level::off);  // a command answers; it has no log
  const config::Loaded loaded = config::load(source);
  Report report(out);
  report.section("at stores");
  int exit_code = 0;
  for (const config::Store& store : loaded.config.stores) {
    const std::optional<Result<ProbeFinding>> found = driver_of(store)->probe();
    if (const auto mount = driver_of(store)->check_mount(); !mount) {
      report.line(store.name + ": UNAVAILABLE: " + mount.error());
      exit_code = 1;
    } else if (!found) {
      report.line(store.name + ": is not a remote store, so it is not tested");
    } else if (!*found) {
      report.line(store.name + ": UNAVAILABLE: " + found->error());
      exit_code = 1;
    } else {
      const auto& [retention, refused_removal] = found->value();
      if (refused_removal.empty()) {
        report.line(store.name + ": can be written, read and removed from");
      } else {
        report.line(store.name + ": can be written and read");
        report.line(store.name + ": WARNING: refuses to remove objects: " + refused_removal);
      }
      if (!retention.text.empty())
        report.line(store.name + (retention.is_warning ? ": WARNING: " : ": ") + retention.text);
    }
  }
  return exit_code;
}

}  // namespace bellhop
