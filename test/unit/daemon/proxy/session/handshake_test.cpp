#include "daemon/proxy/session/handshake.h"

#include "test/unit/daemon/proxy/session/session_rig.h"

namespace bellhop::test {

namespace {

void reach_start_ok(SessionRig& rig, std::string_view mechanisms = "PLAIN") {
  rig.greet();
  rig.reach_broker();
  rig.broker(connection_start(mechanisms));
  REQUIRE(rig.frames_to(Side::client) == std::vector<Buffer>{connection_start(mechanisms)});
}

void reach_tune_ok(SessionRig& rig, const proto::Tune& offer = {100, 131072, 60}) {
  reach_start_ok(rig);
  rig.client(connection_start_ok());
  rig.to_broker();
  rig.broker(connection_tune(proto::method::connection_tune, offer));
}

}  // namespace

TEST_CASE("a handshake passes the client's login on, unless bellhop has its own", "[handshake]") {
  const bool has_own = GENERATE(false, true);
  SessionRig rig(has_own ? SessionRig::own_login : "broker: { url: amqp://localhost }\n");
  reach_start_ok(rig);
  rig.client(connection_start_ok("app", "word"));
  CHECK(rig.frames_to(Side::broker) == std::vector<Buffer>{has_own ? connection_start_ok("own", "secret")
                                                                   : connection_start_ok("app", "word")});
  CHECK(rig.session.broker_user == (has_own ? "own" : "app"));
  CHECK(rig.upstream().handshake().client_user() == "app");
}

TEST_CASE("bellhop's own login needs PLAIN", "[handshake]") {
  SessionRig rig(SessionRig::own_login);
  reach_start_ok(rig, "AMQPLAIN EXTERNAL");
  rig.client(connection_start_ok());
  CHECK(rig.to_client() == "0 close 541");
  CHECK(rig.to_broker().empty());
}

TEST_CASE("a TCP listener's users are checked before the broker hears of them", "[handshake]") {
  config::TcpListen tcp;
  tcp.users["app"] = "word";
  SessionRig rig(SessionRig::own_login, nullptr, &tcp);
  reach_start_ok(rig);
  const std::string user = GENERATE("app", "other"), password = GENERATE("word", "ward", "wor", "words", "");
  rig.client(connection_start_ok(user, password));
  const bool is_right = user == "app" && password == "word";
  CHECK(rig.to_client() == (is_right ? "" : "0 close 403"));
  CHECK(rig.to_broker() == (is_right ? "0 start-ok" : ""));
}

TEST_CASE("a handshake keeps a channel for bellhop, and the broker's frame_max for its leg", "[handshake]") {
  SessionRig rig("broker: { url: amqp://localhost, heartbeat: 30s, vhost_map: { shop: prod } }\n");
  reach_tune_ok(rig, {100, 65536, 10});
  CHECK(rig.frames_to(Side::client) ==
        std::vector<Buffer>{connection_tune(proto::method::connection_tune, {99, 65536, 30})});
  rig.client(connection_tune(proto::method::connection_tune_ok, {20, 4096, 5}));
  CHECK(rig.to_broker().empty());
  rig.client(connection_open("shop"));
  CHECK(rig.frames_to(Side::broker) ==
        std::vector<Buffer>{connection_tune(proto::method::connection_tune_ok, {21, 65536, 10}),
                            connection_open("prod")});
  CHECK((rig.session.private_channel_id == 21 && rig.session.frame_bytes_max == 4096));
  CHECK(rig.upstream().handshake().client_heartbeat_s() == 5);
  rig.broker(connection_open_ok());
  CHECK((rig.to_client() == "0 open-ok" && rig.upstream().handshake().is_done()));
}

TEST_CASE("a tune-ok outside the offer is refused", "[handshake]") {
  SessionRig rig;
  reach_tune_ok(rig);
  rig.to_client();
  using proto::Tune;
  const Tune chosen =
      GENERATE(Tune{100, 4096, 0}, Tune{0, 4096, 0}, Tune{10, 131073, 0}, Tune{10, 0, 0}, Tune{10, 4095, 0});
  rig.client(connection_tune(proto::method::connection_tune_ok, chosen));
  CHECK(rig.to_client() == "0 close 530");
}

TEST_CASE("a virtual host outside broker.vhosts is refused", "[handshake]") {
  SessionRig rig("broker: { url: amqp://localhost, vhosts: [shop] }\n");
  rig.ask_to_open();
  CHECK(rig.to_client() == "0 start, 0 tune, 0 close 530");
}

TEST_CASE("a handshake method out of its turn closes the connection", "[handshake]") {
  const std::vector<Buffer> steps{connection_start(),
                                  connection_start_ok(),
                                  connection_tune(proto::method::connection_tune),
                                  connection_tune(proto::method::connection_tune_ok, {10, 4096, 0}),
                                  connection_open(),
                                  connection_open_ok()};
  for (size_t done = 0; done < steps.size(); ++done) {
    for (size_t wrong = 0; wrong < steps.size(); ++wrong) {
      if (wrong == done) continue;
      CAPTURE(done, wrong);
      SessionRig rig;
      rig.greet();
      rig.reach_broker();
      const auto is_brokers = [](size_t step) { return step == 0 || step == 2 || step == 5; };
      const auto say = [&](size_t step) {
        is_brokers(step) ? rig.broker(steps[step]) : rig.client(steps[step]);
      };
      for (size_t step = 0; step < done; ++step) say(step);
      rig.to_client();
      say(wrong);
      if (!is_brokers(done) || is_brokers(wrong)) {
        CHECK(rig.to_client() == "0 close 503");
        continue;
      }
      // A client's method waits until the broker has had its turn.
      CHECK(rig.to_client().empty());
      say(done);
      const std::string close = wrong == done + 1 ? "" : done == 5 ? ", 0 close 504" : ", 0 close 503";
      CHECK(rig.to_client() == shown(steps[done]) + close);
    }
  }
}

}  // namespace bellhop::test
