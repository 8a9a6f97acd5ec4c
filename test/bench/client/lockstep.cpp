// Publishers that each wait for a confirm before they publish again: as HTTP connections, or as AMQP
// channels.

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "test/bench/client/connection.h"
#include "test/bench/client/fail.h"
#include "test/bench/client/modes.h"
#include "test/bench/client/stopwatch.h"

namespace bellhop::bench {
namespace {

std::string request_of(const Options& options) {
  std::string head = "POST /v1/queues/" + options.queue + " HTTP/1.1\r\nAmqp-Delivery-Mode: 2\r\n";
  std::string body(options.body_bytes, 'x');
  if (options.mode == "management") {
    head =
        "POST /api/exchanges/%2F/amq.default/publish HTTP/1.1\r\nContent-Type: application/json\r\n"
        "Authorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n";  // guest:guest
    body = R"({"properties":{"delivery_mode":2},"payload_encoding":"string","routing_key":")" +
           options.queue + R"(","payload":")" + body + "\"}";
  }
  return head + "Host: localhost\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
}

// Reads on. True: the answer is whole, and a success.
bool read_answer(int descriptor, std::string& answer) {
  char bytes[4096];
  const ssize_t count = ::recv(descriptor, bytes, sizeof bytes, 0);
  if (count <= 0) fail("an HTTP connection ended");
  answer.append(bytes, static_cast<size_t>(count));
  const size_t head_end = answer.find("\r\n\r\n");
  if (head_end == std::string::npos) return false;
  const char* const length = ::strcasestr(answer.c_str(), "content-length:");
  if (length != nullptr && answer.size() < head_end + 4 + std::stoul(std::strchr(length, ':') + 1))
    return false;
  if (!answer.starts_with("HTTP/1.1 204") && !answer.starts_with("HTTP/1.1 200")) fail("refused: " + answer);
  return true;
}

void finish(Connection& connection, const Options& options, Stopwatch& stopwatch) {
  stopwatch.stop();
  connection.await_messages(options.queue, options.count);
  connection.delete_queue(options.queue);
  connection.close();
  const auto count = static_cast<double>(options.count);
  std::printf("{\"messages_per_s\": %.1f, \"cpu_us_per_message\": %.4f}\n", count / stopwatch.seconds(),
              static_cast<double>(stopwatch.cpu_ns()) / 1e3 / count);
}

}  // namespace

void lockstep_http(const Options& options) {
  Connection broker(options.endpoints.at(1));
  broker.declare_queue(options.queue, options.queue_type);
  const std::string request = request_of(options);
  std::vector<pollfd> sockets(options.channels);
  std::vector<std::string> answers(options.channels);
  for (pollfd& each : sockets) each = {connect_to(options.endpoints.at(0)), POLLIN, 0};
  uint64_t sent = 0;
  const auto send = [&](int descriptor) {
    if (sent++ < options.count && ::send(descriptor, request.data(), request.size(), MSG_NOSIGNAL) !=
                                      static_cast<ssize_t>(request.size()))
      fail("a socket did not take a whole request");
  };

  Stopwatch stopwatch(options.cpu_of);
  for (const pollfd& each : sockets) send(each.fd);
  for (uint64_t confirmed = 0; confirmed < options.count;) {
    if (::poll(sockets.data(), sockets.size(), kPatienceMs) <= 0) fail("no answer for a minute");
    for (size_t i = 0; i < sockets.size(); ++i) {
      if (sockets[i].revents == 0 || !read_answer(sockets[i].fd, answers[i])) continue;
      ++confirmed;
      if (::strcasestr(answers[i].c_str(), "connection: close") != nullptr) {  // RabbitMQ, now and then
        ::close(sockets[i].fd);
        sockets[i].fd = connect_to(options.endpoints.at(0));
      }
      answers[i].clear();
      send(sockets[i].fd);
    }
  }
  finish(broker, options, stopwatch);
}

void lockstep_amqp(const Options& options) {
  Connection connection(options.endpoints.at(0));
  connection.declare_queue(options.queue, options.queue_type);
  const std::vector<uint8_t> no_arguments(1, 0);
  std::vector<Message> messages;
  for (uint16_t id = 1; id <= options.channels; ++id) {
    if (id != 1) connection.call(kChannelOpen, no_arguments, kChannelOpenOk, id);
    connection.call(kConfirmSelect, no_arguments, kConfirmSelectOk, id);
    messages.push_back(
        make_message("", options.queue, options.properties, options.body_bytes, connection.frame_max(), id));
  }
  uint64_t sent = 0;
  const auto send = [&](const Message& message) {
    if (sent++ < options.count) connection.send(message.bytes);
  };

  Stopwatch stopwatch(options.cpu_of);
  for (const Message& each : messages) send(each);
  for (uint64_t confirmed = 0; confirmed < options.count; ++confirmed) {
    const Frame frame = connection.await_frame();
    if (frame.type != kMethod || frame.method() != kBasicAck) fail("something that is no confirm arrived");
    send(messages.at(frame.channel - 1u));
  }
  finish(connection, options, stopwatch);
}

}  // namespace bellhop::bench
