// Reports the messages whose last transfer the kernel had not taken when the broker connection ended. Those
// whose last transfer was not written yet are BackOutput's. One thread (the session's).
#pragma once

#include <optional>
#include <vector>

#include "daemon/amqp10/bridge.h"

namespace bellhop::amqp10 {

// `starts` are those of Link::take_unsent(). bellhop's own publishes, on `private_channel`, do not count.
void report_unsent_transfers(Bridge& bridge, const std::vector<Buffer>& starts,
                             std::optional<uint16_t> private_channel);

}  // namespace bellhop::amqp10
