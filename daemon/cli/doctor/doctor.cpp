#include "daemon/cli/doctor/doctor.h"

#include <unistd.h>

#include "daemon/app/warnings.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/cli/check_notes.h"
#include "daemon/cli/doctor/try_broker.h"
#include "daemon/cli/doctor/try_fallback.h"
#include "daemon/cli/doctor/try_host.h"
#include "daemon/cli/doctor/try_stores.h"
#include "daemon/cli/doctor/try_traces.h"
#include "daemon/os/signals.h"

namespace bellhop {

int doctor(const config::Source& source, bool as_json, std::ostream& out) {
  Findings findings(out, as_json);
  const config::Loaded loaded = config::load(source);
  for (const std::string& error : loaded.errors) findings.fail("config", error, "");
  if (!loaded.errors.empty()) return 2;
  const config::Config& config = loaded.config;
  findings.ok("config", source.name);
  for (const auto& warnings : {loaded.warnings, warnings_of(config)}) {
    for (const std::string& warning : warnings) findings.warn("config", warning, "");
  }
  warn_of_unused_fallback(config, findings);
  for (const auto& notes : {bucket_in_endpoint_notes(config, driver_of),
                            default_threshold_notes(config, loaded.origins), readable_result_notes(config)}) {
    for (const ConfigNote& note : notes) findings.warn("config", note.text, note.fix);
  }
  ignore_other_signals();
  try_broker(config, findings);
  const bool have_stores_ended = try_stores(config, source.is_generated(), findings);
  if (config.traces) try_traces(*config.traces, findings);
  try_host(config, source.is_generated(), findings);
  if (!have_stores_ended) ::_exit(1);  // a thread still stands in one
  return findings.has_failed() ? 1 : 0;
}

}  // namespace bellhop
