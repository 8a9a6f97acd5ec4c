#include "proto/topology.h"

#include "test/support/catch.h"
#include "test/support/topology.h"

using namespace bellhop;
using namespace bellhop::proto;
using namespace bellhop::proto::method;
using test::topology;
using test::topology_payload;

namespace {

// Each method, with no-wait where it has one (specification, classes 40 and 50).
std::vector<Buffer> every_method() {
  return {topology_payload(exchange_declare, {"n", "topic"}, 16, "ab"),
          topology_payload(exchange_delete, {"n"}, 2, nullptr),
          topology_payload(exchange_bind, {"n", "e", "k"}, 1, "ab"),
          topology_payload(exchange_unbind, {"n", "e", "k"}, 1, "ab"),
          topology_payload(queue_declare, {"n"}, 16, "ab"),
          topology_payload(queue_delete, {"n"}, 4, nullptr),
          topology_payload(queue_bind, {"n", "e", "k"}, 1, "ab"),
          topology_payload(queue_unbind, {"n", "e", "k"}, std::nullopt, "ab"),
          topology_payload(queue_purge, {"n"}, 1, nullptr)};
}

}  // namespace

TEST_CASE("a topology method decodes at its own length alone", "[topology]") {
  for (Buffer payload : every_method()) {
    CHECK(decode_topology_method(payload).value().name == "n");
    for (auto end = payload.begin(); end != payload.end(); ++end)
      CHECK_FALSE(decode_topology_method(Buffer(payload.begin(), end)));
    payload.push_back(0);
    CHECK_FALSE(decode_topology_method(payload));
  }
}

TEST_CASE("another method or a malformed table is no topology method", "[topology]") {
  CHECK_FALSE(decode_topology_method(topology_payload(basic_get, {"q"}, 0, nullptr)));
  Buffer payload = topology_payload(queue_declare, {"q"}, 0, "a");
  payload.back() = '?';  // the field's type
  CHECK_FALSE(decode_topology_method(payload));
}

TEST_CASE("no-wait and the order of arguments do not tell topology methods apart", "[topology]") {
  for (const Buffer& payload : every_method()) {
    const TopologyMethod decoded = decode_topology_method(payload).value();
    CHECK(decoded.nowait == (decoded.number != queue_unbind));
    CHECK_FALSE((decoded.passive || decoded.exclusive));
    CHECK_FALSE(decode_topology_method(decoded.payload).value().nowait);
  }
  CHECK(topology(queue_declare, {"q"}, 18, "ba").payload == topology_payload(queue_declare, {"q"}, 2, "ab"));
}

TEST_CASE("only a queue that is made can be exclusive", "[topology]") {
  CHECK(topology(queue_declare, {"q"}, 4).exclusive);
  CHECK_FALSE(topology(queue_declare, {"q"}, 5).exclusive);
  CHECK_FALSE(topology(exchange_declare, {"e", "topic"}, 4).exclusive);
}

TEST_CASE("a delete undoes its object with its bindings, an unbind one binding", "[topology]") {
  const auto undone_by = [](const TopologyMethod& removal) {
    std::string out;
    for (const auto& each : {topology(queue_declare, {"n"}), topology(exchange_declare, {"n", "topic"}),
                             topology(queue_bind, {"n", "e", "k"}), topology(exchange_bind, {"n", "e", "k"})})
      out += removal.undoes(each) ? 'x' : '-';
    return out;
  };
  CHECK(undone_by(topology(queue_delete, {"n"}, 0, nullptr)) == "x-x-");
  CHECK(undone_by(topology(exchange_delete, {"n"}, 0, nullptr)) == "-x-x");
  CHECK(undone_by(topology(exchange_delete, {"e"}, 0, nullptr)) == "--xx");
  CHECK(undone_by(topology(queue_unbind, {"n", "e", "k"}, std::nullopt)) == "--x-");
  CHECK(undone_by(topology(exchange_unbind, {"n", "e", "k"})) == "---x");
  CHECK(undone_by(topology(exchange_unbind, {"n", "e", "other"})) == "----");
  CHECK(undone_by(topology(exchange_unbind, {"n", "e", "k"}, 0, "a")) == "----");
  CHECK(undone_by(topology(queue_purge, {"n"}, 0, nullptr)) == "----");
}
