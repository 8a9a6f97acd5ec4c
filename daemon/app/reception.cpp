#include "daemon/app/reception.h"

#include <sys/socket.h>

#include <string_view>
#include <utility>

#include "daemon/amqp10/connection.h"

namespace bellhop {

namespace {

// By this request commands find the admin socket, whether or not HTTP is enabled. They send it in one piece.
bool asks_for_paths(const Accepted& accepted) {
  constexpr std::string_view request = "GET /paths ";
  char start[request.size()] = {};
  return accepted.tcp == nullptr &&
         ::recv(accepted.fd.get(), start, sizeof start, MSG_PEEK | MSG_DONTWAIT) > 0 &&
         std::string_view(start, sizeof start) == request;
}

}  // namespace

Reception::Reception(uv_loop_t* loop, const CurrentSnapshot& current, HttpMeter& meter,
                     std::shared_ptr<Mailbox> mailbox, Sessions& sessions)
    : current_(current),
      sessions_(sessions),
      http_(current, meter, std::move(mailbox),
            [&sessions](Accepted one) { sessions.accept(std::move(one)); }),
      greeter_(
          loop,
          [this](Accepted one) {
            const Sessions::Make make =
                one.is_amqp10 ? Sessions::make<bellhop::amqp10::Connection> : Sessions::make<Session>;
            sessions_.accept(renewed(std::move(one)), make);
          },
          [this](Accepted one) { accept_http(renewed(std::move(one))); }) {}

void Reception::accept(Accepted accepted) {
  const auto now = current_.get()->config;
  for (size_t at = 0; at < now->listen.size(); ++at) {
    if (std::get_if<config::TcpListen>(&now->listen[at]) == accepted.tcp) accepted.tcp_index = at;
  }
  greeter_.greet(std::move(accepted), now->limits.handshake_timeout_ms);
}

// A reload before the first byte frees the listener's entry. The new one is at the same place in the list.
Accepted Reception::renewed(Accepted accepted) const {
  if (accepted.tcp != nullptr)
    accepted.tcp = &std::get<config::TcpListen>(current_.get()->config->listen.at(accepted.tcp_index));
  return accepted;
}

void Reception::accept_http(Accepted accepted) {
  if (current_.get()->config->http.enabled || asks_for_paths(accepted))
    http_.accept(std::move(accepted));
  else
    sessions_.accept(std::move(accepted));  // which says that HTTP is not served
}

void Reception::drain(uint64_t within_ms) {
  http_.drain(within_ms);
}

}  // namespace bellhop
