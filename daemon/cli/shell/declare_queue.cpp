#include "daemon/cli/shell/declare_queue.h"

#include "daemon/broker/broker_client.h"
#include "daemon/cli/shell/door_request.h"
#include "proto/reply_codes.h"

namespace bellhop {

Result<void> declare_queue(const std::string& socket, const std::string& vhost, const std::string& queue) {
  const DoorAnswer door = ask_door(socket, {.target = "/v1", .is_get = true});
  if (door.status == 501) return {};
  const std::string failed = "cannot declare queue '" + queue + "': ";
  if (door.status == 0) return Error{failed + door.problem};
  // With HTTP on, bellhop has the broker's credentials, and takes any login on a Unix socket.
  config::Broker bellhop;
  bellhop.username = bellhop.password = "bellhop";
  config::BrokerUrl url;
  url.transport = config::Transport::unix_socket;
  url.socket_path = socket;
  const auto opened = BrokerClient::open(bellhop, url, nullptr);
  if (!opened) return Error{failed + opened.error()};
  BrokerClient& connection = *opened.value();
  if (const auto logged_in = connection.log_in(vhost); !logged_in) {
    const std::string& why = logged_in.error();
    const size_t vhost_at = why.find("vhost '");  // before it stands the made-up user
    return Error{failed + (vhost_at == std::string::npos ? why : "no session for " + why.substr(vhost_at))};
  }
  const Declaration item = queue_named(queue);
  BrokerClient::Answer answer = connection.declare_passive(item);
  if (answer.code == proto::reply::not_found) answer = connection.declare(item);
  connection.close();
  if (answer.kind != BrokerClient::Answer::Kind::done) return Error{failed + answer.text};
  return {};
}

}  // namespace bellhop
