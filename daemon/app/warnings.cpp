#include "daemon/app/warnings.h"

#include <string>

#include "config/warnings.h"
#include "daemon/app/missing_folders.h"
#include "daemon/app/spool_warnings.h"
#include "daemon/log/log_line.h"

namespace bellhop {

std::vector<std::string> warnings_of(const config::Config& config) {
  std::vector<std::string> all;
  if (config.broker.uses_tls() && !config.broker.tls.verify)
    all.emplace_back(
        "broker.tls.verify is false: anybody between bellhop and the broker can pose as the broker");
  for (const auto& some :
       {config::retention_warnings(config), config::slip_warnings(config), config::hold_warnings(config),
        config::store_warnings(config), spool_warnings(config)})
    all.insert(all.end(), some.begin(), some.end());
  if (std::string wrong = missing_scratch_folder(config); !wrong.empty()) all.push_back(std::move(wrong));
  return all;
}

void tell_warnings(const config::Config& config) {
  for (const std::string& warning : warnings_of(config)) log_warn(warning);
}

}  // namespace bellhop
