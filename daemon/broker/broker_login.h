// A command's own connection to the broker: with the configuration's credentials, to the first broker of the
// list that lets it in.
#pragma once

#include <functional>
#include <iosfwd>
#include <memory>
#include <string>
#include <vector>

#include "daemon/broker/broker_client.h"
#include "daemon/wire/tls_context.h"

namespace bellhop {

struct BrokerLogin {
  std::shared_ptr<const TlsContext> tls;
  std::unique_ptr<BrokerClient> connection;  // null: nobody let it in, `problems` say why
  std::vector<std::string> problems;         // of the brokers that were tried before, one a line
  bool has_no_credentials = false;           // the configuration has none: nothing was tried
};

// `config` must outlive it. `vhost` is empty for the one that the configuration leads to. Waits.
BrokerLogin log_in_to_broker(const config::Broker& config, const std::string& vhost);

// Says on `err`, which must outlive the connection, when an alarm first blocks it. `is_stopped` ends that
// wait.
void announce_alarm(BrokerClient& connection, std::ostream& err, std::function<bool()> is_stopped = {});

}  // namespace bellhop
