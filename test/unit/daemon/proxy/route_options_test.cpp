// The fast path cannot skip an option of a route. Every key that the schema allows in a route needs a case
// here, in which the key changes what bellhop does, and does so on both paths alike.
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "test/unit/daemon/proxy/rig.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

// Two routes for publishes to exchange e that differ in one key. `without` is as neutral as it can be.
struct OptionCase {
  std::string with, without = {};
  std::string match = "match: { exchange: e }";
};

std::map<std::string, OptionCase> option_cases() {
  const std::string moved = "to: { exchange: other }",
                    stored = "claim_check: { store: first, threshold: 100B";
  const std::string stop = "slip: { itinerary: [ { exchange: x, routing_key: k";
  return {
      {"match.exchange", {"match: { exchange: f }", "match: { exchange: e }", moved}},
      {"match.routing_key", {"match: { routing_key: l }", "match: { routing_key: k }", moved}},
      {"match.headers", {"match: { exchange: e, headers: { a: b } }", "match: { exchange: e }", moved}},
      {"to.exchange", {moved}},
      {"to.routing_key", {"to: { routing_key: other }"}},
      {"slip.pipeline", {"slip: { pipeline: p }"}},
      {"slip.skip", {"slip: { pipeline: p, skip: [ a ] }", "slip: { pipeline: p }"}},
      {"slip.itinerary.exchange", {stop + " } ] }"}},
      {"slip.itinerary.routing_key", {stop + "2 } ] }", stop + " } ] }"}},
      {"slip.itinerary.name", {stop + ", name: n } ] }", stop + " } ] }"}},
      {"claim_check.enabled", {stored + ", enabled: false }", stored + " }"}},
      {"claim_check.store", {"claim_check: { store: second, threshold: 100B }", stored + " }"}},
      {"claim_check.threshold", {stored + " }"}},
      {"claim_check.inline_fallback", {stored + ", inline_fallback: 1KiB }", stored + " }"}},
      {"claim_check.inline_framing", {"claim_check: { inline_framing: always }"}},
      {"claim_check.already_framed", {"claim_check: { already_framed: pass }"}},
      {"claim_check.replies", {stored + ", replies: true }", stored + " }", "match: { exchange: '' }"}},
      {"headers", {"headers: { tenant: acme }"}},
      {"stamp.delivery_mode", {"stamp: { delivery_mode: persistent }"}},
      {"stamp.message_id", {"stamp: { message_id: fill }"}},
      {"stamp.envelope", {"stamp: { envelope: acemq }"}},
      {"durability",
       {"durability: spool, claim_check: { enabled: false }", "claim_check: { enabled: false }"}},
  };
}

// Adds the paths of the keys below `node` that have no keys of their own.
void add_keys(const nlohmann::json& schema, const nlohmann::json& node, const std::string& path,
              std::set<std::string>& keys) {
  if (node.contains("$ref")) {
    const nlohmann::json::json_pointer target(node.at("$ref").get<std::string>().substr(1));
    return add_keys(schema, schema.at(target), path, keys);
  }
  if (node.contains("items")) return add_keys(schema, node.at("items"), path, keys);
  bool is_leaf = true;
  for (const char* combination : {"oneOf", "anyOf", "allOf"}) {
    for (const auto& form : node.value(combination, nlohmann::json::array())) {
      add_keys(schema, form, path, keys);
      is_leaf = false;
    }
  }
  const auto properties = node.value("properties", nlohmann::json::object());
  for (const auto& each : properties.items())
    add_keys(schema, each.value(), path.empty() ? each.key() : path + "." + each.key(), keys);
  if (is_leaf && properties.empty() && !path.empty()) keys.insert(path);
}

// Each is sent several times in a row: a shortcut may apply only to a repetition.
std::vector<Buffer> sample_publishes() {
  Buffer fields;
  proto::put_field(fields, "a", "b");
  const std::string large(200, 'b');
  return {publish(1, "e", "k", "small"),
          publish(1, "e", "k", "small", false, "id"),
          publish(1, "e", "k", "small", false, {}, fields),
          publish(1, "e", "k", "\xAC\x01\x01 looks framed"),
          publish(1, "e", "k", large),
          publish(1, "", "amq.rabbitmq.reply-to.x", large)};
}

// What reaches the broker, the standby and the stores of one publish, sent three times. Ids and times are
// made equal.
std::string effect_of(const std::string& route, const Buffer& frames, bool is_whole) {
  Rig rig(
      "stamp: { message_id: keep, delivery_mode: keep }\npipelines: { p: { steps: [ a, b ], advance: publish "
      "} }\n"
      "spool: { path: /unused }\nclaim_check: { store: first }\nroutes: [ { name: r, " +
      route + " } ]\n");
  rig.state->uuids = proto::UuidGenerator([count = uint8_t{0}](std::span<uint8_t> bytes) mutable {
    for (uint8_t& byte : bytes) byte = count++;
  });
  rig.shared.meter->store(0).bypass(1);  // only inline_fallback heeds it
  rig.open_with_confirms();
  if (route.contains("pipeline")) {
    // The first start waits until the broker has said that the pipeline has its exchange.
    const std::vector<Buffer> first = split(publish(1, "e", "k", "first"));
    rig.client_by_frames(joined({first[0], first[1]}));
    REQUIRE(rig.relay->on_client_frame(proto::whole_frame(first[2])) == WaitReason::destination);
    rig.open_private_channel();
    rig.broker(method_frame(Rig::private_id, proto::method::exchange_declare_ok));
    rig.client_by_frames(first[2]);
  }
  const Buffer thrice = joined({frames, frames, frames});
  is_whole ? rig.client(thrice) : rig.client_by_frames(thrice);
  std::string effect;
  while (!rig.broker_outbox.empty()) {
    effect += as_text(rig.broker_outbox.front());
    rig.broker_outbox.drop_front(rig.broker_outbox.front().size());
  }
  for (uint64_t number = 1; number <= rig.channel().published; ++number) {
    const auto terms = rig.state->standby.terms.take(1, number);
    effect += terms && terms->spools ? " spools" : " -";
  }
  for (const std::string_view time : {"x-acemq-first-seenl", "bellhop-sent-atl"}) {
    for (size_t at = effect.find(time); at != std::string::npos; at = effect.find(time, at + 1))
      effect.erase(at + time.size(), sizeof(int64_t));
  }
  return effect + " | " + std::to_string(rig.first->puts.size()) + " " +
         std::to_string(rig.second->puts.size());
}

}  // namespace

TEST_CASE("every key of a route has a case for the fast path", "[session]") {
  const auto schema = nlohmann::json::parse(std::ifstream("config/bellhop.schema.json"));
  std::set<std::string> keys, covered = {"name", "claim_check.failed_store"};  // which a route refuses
  add_keys(schema, schema.at("properties").at("routes"), "", keys);
  for (const auto& each : option_cases()) covered.insert(each.first);
  CHECK(keys == covered);
}

TEST_CASE("every option of a route has the same effect on whole publishes as frame by frame", "[session]") {
  for (const auto& each : option_cases()) {
    INFO(each.first);
    const OptionCase& option = each.second;
    const std::string with = option.match + ", " + option.with;
    const std::string without = option.without.empty() ? option.match : option.match + ", " + option.without;
    bool has_effect = false;
    for (const Buffer& frames : sample_publishes()) {
      const std::string effect = effect_of(with, frames, false), usual = effect_of(without, frames, false);
      CHECK(effect_of(with, frames, true) == effect);
      CHECK(effect_of(without, frames, true) == usual);
      has_effect = has_effect || effect != usual;
    }
    CHECK(has_effect);
  }
}

TEST_CASE("the fast path takes plain and stamped publishes", "[session]") {
  Rig rig(
      "stamp: { message_id: keep, delivery_mode: keep }\n"
      "routes: [ { name: r, match: { exchange: moved }, to: { exchange: other } } ]\n");
  rig.open();
  const Buffer frames = joined({publish(1, "e", "k", "one"), publish(1, "moved", "k", "two")});
  CHECK(rig.relay->on_whole_publishes(frames) == frames.size());
  rig.turn();
  CHECK(rig.to_broker() ==
        "1 publish e/k, 1 header 3, 1 body one, 1 publish other/k, 1 header 3, 1 body two");
}
