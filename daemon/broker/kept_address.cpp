#include "daemon/broker/kept_address.h"

#include "config/queue_names.h"
#include "proto/method.h"

namespace bellhop {

void address_kept_queue(PrivateChannel::Item& item, const config::Broker& broker) {
  if (!broker.is_topology_external || (!item.exchange.empty() && item.exchange != dead_letters_exchange) ||
      !config::is_holding_queue(item.routing_key))
    return;
  item.declare_queue.reset();
  item.exchange = config::exchange_into(item.routing_key);
  const size_t method_bytes = load_u32(item.frames.data() + 3) + proto::frame_overhead_bytes;
  const proto::Frame method = proto::whole_frame(Bytes(item.frames).first(method_bytes));
  Buffer frames;
  proto::put_publish(frames, method.channel, {item.exchange, item.routing_key, true, false});
  put(frames, Bytes(item.frames).subspan(method_bytes));
  item.frames = std::move(frames);
}

}  // namespace bellhop
