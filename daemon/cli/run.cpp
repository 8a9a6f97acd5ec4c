#include "daemon/cli/run.h"

#include <iostream>

#include "daemon/app/adopt_sockets.h"
#include "daemon/app/daemon.h"
#include "daemon/base/fixed_wait.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/version_number.h"
#include "daemon/cli/folders.h"
#include "daemon/cli/greeting.h"
#include "daemon/cli/settings.h"
#include "daemon/log/log.h"
#include "daemon/os/file_owner.h"
#include "daemon/os/process_limits.h"

namespace bellhop {

namespace {
constexpr int exit_wrong_usage = 2;
}

int run(const config::Source& source) {
  keep_own_user();
  const Result<ServiceEnvironment> environment = take_service_environment();
  config::Loaded loaded = config::load(source);
  if (!environment) loaded.errors.push_back("bellhop: " + environment.error());
  if (!test_waits()) loaded.errors.push_back("bellhop: " + test_waits().error());
  if (print_errors(std::cerr, loaded.errors))
    return environment && test_waits() && loaded.lacks_only_files ? 1 : exit_wrong_usage;
  if (const auto made = source.is_generated() ? make_folders(loaded.config) : Result<void>(); !made)
    return fail_with(1, std::cerr, made.error());
  auto config = std::make_shared<const config::Config>(std::move(loaded.config));
  set_up_log(*config);
  ignore_other_signals();
  raise_descriptor_limit();
  give_back_large_buffers();
  log_info("starting", {{"version", version_number()}, {"name", config->service}, {"config", source.name}});
  for (const std::string& warning : loaded.warnings) log_warn(warning);
  if (!source.text && !variable_value("BELLHOP_CONFIG_YAML").empty())
    log_warn("BELLHOP_CONFIG_YAML is ignored, because there is a file", {{"config", source.name}});
  for (const std::string& warning : environment.value().warnings) log_warn(warning);
  const auto greet = [&](const std::vector<std::string>& addresses) {
    if (source.is_generated()) std::cout << greeting(*config, addresses) << std::flush;
  };
  int code = exit_wrong_usage;
  if (auto inherited = adopt_sockets(environment.value().inherited, *config); !inherited)
    log_error("cannot start", {{"reason", inherited.error()}});
  else
    code = Daemon(config, source, environment.value(), std::move(inherited.value())).run(greet);
  finish_log(Daemon::last_lines_wait);
  return code;
}

}  // namespace bellhop
