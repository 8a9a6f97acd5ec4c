#include "daemon/spool/redeclare.h"

#include <utility>

#include "daemon/ops/trouble.h"

namespace bellhop {

void redeclare(PrivateChannel& channel, const DeclarationList& declarations, const std::string& vhost) {
  for (const proto::TopologyMethod& declaration : declarations.all()) {
    PrivateChannel::Item item;
    item.asks = true;
    proto::put_frame(item.frames, proto::frame_method, channel.id(), declaration.payload);
    item.done = [vhost, name = declaration.name](const PrivateChannel::Outcome& outcome) {
      if (outcome.kind == PrivateChannel::Outcome::Kind::acked) return;
      tell_trouble("declaration refused", name, "the broker refuses a declaration that it accepted before",
                   {{"vhost", vhost}, {"name", name}, {"code", outcome.code}, {"reason", outcome.text}});
    };
    channel.post(std::move(item));
  }
}

}  // namespace bellhop
