#include "daemon/proxy/offline/rejoin.h"

#include <utility>

namespace bellhop {

using namespace proto;

namespace {
constexpr const char* broke_protocol = "the broker broke the protocol";
}  // namespace

Rejoin::Status Rejoin::on_frame(const Frame& frame) {
  if (frame.type == frame_heartbeat) return Status::under_way;
  if (frame.channel == 0 && frame.type == frame_method) return on_connection_method(frame.payload);
  if (!login_.is_open() || frame.channel != channel_.id() || !channel_.on_frame(frame))
    return fail(broke_protocol);
  return go_on();
}

Rejoin::Status Rejoin::on_connection_method(Bytes payload) {
  const uint32_t number = method_number(payload);
  if (number == method::connection_close) {
    put_empty_method(to_broker_.tail(), method::connection_close_ok, 0);
    const auto close = decode_close(payload);
    if (close && reply::is_hard_error(close.value().reply_code))
      redeclarer_.on_hard_error(std::to_string(close.value().reply_code) + " " +
                                std::string(close.value().reply_text));
    return fail(close ? std::string(close.value().reply_text) : broke_protocol);
  }
  if (login_.is_open()) return Status::under_way;
  const ClientLogin::Status status = login_.on_method(payload, to_broker_.tail());
  if (status == ClientLogin::Status::broken) return fail(broke_protocol);
  problem_ = login_.problem();
  if (status == ClientLogin::Status::unfit) return Status::unfit;
  return login_.is_open() ? go_on() : Status::under_way;
}

Rejoin::Status Rejoin::go_on() {
  if (!channel_.is_idle()) return Status::under_way;
  if (std::exchange(declared_, declarations_.all().size()) != declarations_.all().size()) {
    for (const TopologyMethod& each : declarations_.all()) redeclarer_.post(each);
    if (!channel_.is_idle()) return Status::under_way;
  }
  channel_.close();  // its number is the client's
  return channel_.is_closed() ? Status::joined : Status::under_way;
}

Rejoin::Status Rejoin::fail(std::string problem) {
  problem_ = std::move(problem);
  return Status::failed;
}

}  // namespace bellhop
