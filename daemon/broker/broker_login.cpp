#include "daemon/broker/broker_login.h"

#include "daemon/base/problem_lines.h"
#include "daemon/os/signals.h"

namespace bellhop {

BrokerLogin log_in_to_broker(const config::Broker& config, const std::string& vhost) {
  BrokerLogin out;
  if (!config.can_log_in()) {
    out.has_no_credentials = true;
    out.problems.emplace_back(
        "cannot be asked: the file has no credentials for it (broker.username and password, in the URL, or "
        "broker.tls.cert)");
    return out;
  }
  ignore_other_signals();
  if (config.uses_tls()) {
    auto opened = TlsContext::open(config.tls);
    if (!opened) {
      out.problems.push_back("cannot be asked: " + opened.error());
      return out;
    }
    out.tls = std::move(opened.value());
  }
  for (const config::BrokerUrl& url : config.urls) {
    auto opened = BrokerClient::open(config, url, out.tls);
    const Result<void> logged_in =
        opened ? opened.value()->log_in(vhost.empty() ? default_vhost(config, url) : vhost)
               : Result<void>(Error{"cannot be reached: " + opened.error()});
    if (logged_in) {
      out.connection = std::move(opened.value());
      return out;
    }
    out.problems.push_back(url.shown + " " + logged_in.error());
  }
  return out;
}

void announce_alarm(BrokerClient& connection, std::ostream& err, std::function<bool()> is_stopped) {
  connection.while_blocked([&err, is_stopped = std::move(is_stopped), is_announced = false]() mutable {
    if (!std::exchange(is_announced, true))
      print_problem(err, "the broker takes no publishes for now (a memory or disk alarm)");
    return !is_stopped || !is_stopped();
  });
}

}  // namespace bellhop
