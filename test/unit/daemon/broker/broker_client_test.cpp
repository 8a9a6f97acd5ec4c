#include "daemon/broker/broker_client.h"

#include <sys/eventfd.h>

#include "daemon/broker/confirmed_publisher.h"
#include "proto/table.h"
#include "test/support/catch.h"
#include "test/support/sockets.h"

using namespace bellhop;

namespace {

using ClientAnswer = BrokerClient::Answer;

// A client, and a broker that has said everything in advance.
struct ScriptedClient {
  test::TcpPort port{true};
  FileDescriptor stop{::eventfd(0, EFD_CLOEXEC)};
  config::Broker config;
  config::BrokerUrl url;
  std::unique_ptr<BrokerClient> client;
  FileDescriptor broker;
  Buffer script;

  ScriptedClient() {
    config.username = config.password = "me";
    url.host = "127.0.0.1";
    url.port = port.number;
    auto opened = BrokerClient::open(config, url, nullptr, stop.get());
    REQUIRE(opened.ok());
    client = std::move(opened.value());
    pollfd waiting{port.fd, POLLIN, 0};
    REQUIRE(::poll(&waiting, 1, 10'000) == 1);
    broker = FileDescriptor(::accept4(port.fd, nullptr, nullptr, SOCK_CLOEXEC));
  }

  void greet() {
    Buffer properties;
    proto::put_field(properties, "version", "4.3.1");
    const BrokerGreeting greeting = make_greeting(properties, {100, 8192, 5});
    proto::put_frame(script, proto::frame_method, 0, greeting.start);
    proto::put_frame(script, proto::frame_method, 0, greeting.tune);
  }
  void reply(uint16_t channel, uint32_t method) { proto::put_empty_method(script, method, channel); }
  void close(uint16_t channel, uint16_t code, std::string_view text) {
    proto::put_close(script, channel == 0 ? proto::method::connection_close : proto::method::channel_close,
                     channel, {code, text, 0, 0});
  }
  void say() {
    REQUIRE(::send(broker.get(), script.data(), script.size(), MSG_NOSIGNAL) == std::ssize(script));
    script.clear();
  }
  void log_in() {
    greet();
    reply(0, proto::method::connection_open_ok);
    reply(1, proto::method::channel_open_ok);
    say();
    REQUIRE(client->log_in("/").ok());
  }

  // Ends the client. The payloads of the frames that it sent with this method.
  std::vector<Buffer> heard(uint32_t method) {
    client->flush();  // it writes when it waits, and the script has left it nothing to wait for
    client.reset();
    Buffer all(65536);
    const ssize_t got = ::recv(broker.get(), all.data(), all.size(), MSG_WAITALL);
    REQUIRE(got >= std::ssize(proto::protocol_header));
    std::vector<Buffer> payloads;
    for (Bytes rest = Bytes(all).first(static_cast<size_t>(got)).subspan(std::size(proto::protocol_header));
         !rest.empty();) {
      const proto::SplitResult split = proto::split_frame(rest, 8192);
      REQUIRE(split.status == proto::Split::frame);
      if (proto::method_number(split.frame.payload) == method)
        payloads.emplace_back(split.frame.payload.begin(), split.frame.payload.end());
      rest = rest.subspan(split.frame.raw.size());
    }
    return payloads;
  }
};

}  // namespace

TEST_CASE("a login keeps within the broker's limits", "[broker_client]") {
  ScriptedClient rig;
  rig.log_in();
  CHECK(rig.client->broker_version() == std::pair{4, 3});
  CHECK(rig.client->frame_bytes_max() == 8192);
  const proto::Tune agreed = proto::decode_tune(rig.heard(proto::method::connection_tune_ok).at(0)).value();
  CHECK(agreed.channel_max == 100);
  CHECK(agreed.frame_max_bytes == 8192);
  CHECK(agreed.heartbeat_s == 0);
}

TEST_CASE("a failed login says why, and whether the broker refused it", "[broker_client]") {
  ScriptedClient rig;
  std::string cause;
  bool is_refusal = false;
  SECTION("another virtual host") {
    rig.greet();
    rig.close(0, 530, "NOT_ALLOWED");
    cause = "530 NOT_ALLOWED";
    is_refusal = true;
  }
  SECTION("a web server") {
    put(rig.script, as_bytes("HTTP/1.1 400 Bad Request\r\n\r\n"));
    cause = "invalid AMQP data";
  }
  SECTION("a TLS port") {
    rig.script = {21, 3, 3, 0, 2, 2, 10};
    cause = "connection closed unexpectedly";
  }
  SECTION("a stop") {
    ::eventfd_write(rig.stop.get(), 1);
    cause = "stopped";
  }
  rig.say();
  ::shutdown(rig.broker.get(), SHUT_WR);
  CHECK(rig.client->log_in("/").error() == "cannot log in as user 'me' to vhost '/': " + cause);
  CHECK(rig.client->was_refused() == is_refusal);
  CHECK(rig.client->refuses_vhost() == is_refusal);
}

TEST_CASE("a refusal opens the channel again, and another channel's close is kept", "[broker_client]") {
  ScriptedClient rig;
  rig.log_in();
  rig.close(2, 406, "timeout");
  rig.close(1, 404, "NOT_FOUND");
  rig.reply(1, proto::method::channel_open_ok);
  rig.close(0, 541, "INTERNAL_ERROR");
  rig.say();
  const ClientAnswer refused = rig.client->declare_passive(queue_named("q"));
  CHECK(refused.kind == ClientAnswer::Kind::refused);
  CHECK(refused.text == "404 NOT_FOUND");
  CHECK(rig.client->next_incoming(0).value().value().reason() == "406 timeout");
  const ClientAnswer lost = rig.client->declare(queue_named("q"));
  CHECK(lost.kind == ClientAnswer::Kind::lost);
  CHECK(lost.code == 541);
  CHECK(rig.heard(proto::method::channel_close_ok).size() == 2);
}

TEST_CASE("a name that is too long is not declared cut short", "[broker_client]") {
  ScriptedClient rig;
  rig.log_in();
  CHECK(rig.client->declare(queue_named(std::string(256, 'q'))).kind == ClientAnswer::Kind::lost);
  CHECK(rig.heard(proto::method::queue_declare).empty());
}

TEST_CASE("what a closed channel leaves unconfirmed is unknown, and not sent again", "[broker_client]") {
  ScriptedClient rig;
  rig.log_in();
  rig.reply(3, proto::method::channel_open_ok);
  rig.reply(3, proto::method::confirm_select_ok);
  proto::put_ack(rig.script, 3, 1, false);
  rig.close(3, 406, "PRECONDITION_FAILED");
  rig.say();
  const Buffer header{0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0};
  const Outgoing message{"", "q", header, {}};
  const auto outcomes = ConfirmedPublisher(*rig.client).publish({message, message, message});
  REQUIRE(outcomes.ok());
  CHECK(outcomes.value()[0].fate == Outcome::Fate::confirmed);
  CHECK(outcomes.value()[1].fate == Outcome::Fate::unknown);
  CHECK(outcomes.value()[2].fate == Outcome::Fate::unknown);
  CHECK(rig.heard(proto::method::basic_publish).size() == 3);
}
