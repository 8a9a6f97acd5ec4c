#include "daemon/broker/broker_watch.h"

#include <utility>

#include "daemon/base/fixed_wait.h"

namespace bellhop {

BrokerWatch::BrokerWatch(uv_loop_t* loop, std::shared_ptr<const config::Config> config,
                         std::shared_ptr<const TlsContext> tls, BrokerNodes& nodes,
                         std::function<bool()> is_needed, std::function<void(bool is_up)> found)
    : loop_(loop),
      config_(std::move(config)),
      tls_(std::move(tls)),
      nodes_(nodes),
      is_needed_(std::move(is_needed)),
      found_(std::move(found)),
      timer_(loop, [this] { look(); }) {
  timer_.start(0, fixed_wait_ms("broker_watch", pause_ms));
}

void BrokerWatch::look() {
  if (connector_ != nullptr || !is_needed_()) return;
  connector_ =
      std::make_unique<Connector>(loop_, config_->broker, tls_, nodes_, [this](Result<Connected> result) {
        // The connection ends here.
        found_(static_cast<bool>(result));
        connector_.reset();
      });
}

}  // namespace bellhop
