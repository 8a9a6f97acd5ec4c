// A slip that a route meets on a message: whether it resumes, and what replaces it.
#include "daemon/pipeline/copied_slip.h"

#include "config/load.h"
#include "daemon/pipeline/stamp.h"
#include "daemon/pipeline/start_key.h"
#include "daemon/proxy/match/input_index.h"
#include "test/support/catch.h"
#include "test/support/random_words.h"
#include "test/unit/daemon/pipeline/republished.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

const config::RoutingTable& routes_with_slips() {
  static const config::RoutingTable table = [] {
    config::Loaded loaded = config::load_text(R"(
broker: { url: amqp://localhost }
pipelines:
  shop: { steps: [{ name: check, undo: true }, { name: wrap, retired: true }, pay, ship], advance: publish }
  mail: { steps: [{ name: old, retired: true }, { name: render, undo: true }, send], advance: publish }
  audit: { steps: [check, file], advance: publish }
routes:
  - { name: shop, match: { exchange: orders }, slip: { pipeline: shop } }
  - { name: mail, match: { exchange: mails }, slip: { pipeline: mail }, stamp: { envelope: acemq } }
  - name: tour
    match: { exchange: tours }
    slip: { itinerary: [{ exchange: events, routing_key: a }, { exchange: shop, routing_key: pay },
                        { exchange: "", routing_key: mail.send }] }
slip: { allowed_exchanges: [events, shop, ""] }
)",
                                              "test");
    CAPTURE(loaded.errors);
    REQUIRE(loaded.errors.empty());
    return config::RoutingTable(std::make_shared<const config::Config>(std::move(loaded.config)));
  }();
  return table;
}

HeaderTexts run_at(const std::string& route, int position, const std::string& run = "old") {
  return {{"x-acemq-route", route},
          {"x-acemq-route-position", std::to_string(position)},
          {"x-acemq-route-id", run}};
}

std::string stop_json(const std::string& exchange, const std::string& key) {
  return R"({"exchange":")" + exchange + R"(","routingKey":")" + key + R"("})";
}

HeaderTexts tour_of(const std::string& stops, const std::string& done = "") {
  return {{"acemq-routing-slip", R"({"steps":[)" + stops + R"(],"done":[)" + done + "]}"}};
}

// "copied", "finished", "refused", or where it resumes.
std::string fate_on(std::string_view route, const HeaderTexts& headers, const InputIndex* held = nullptr,
                    std::string_view message_id = {}) {
  const config::RoutingTable& routing = routes_with_slips();
  const auto slip = carried_slip(encoded_fields(headers), *routing.by_name(route), routing, held, message_id);
  if (!slip) return "refused";
  if (slip.value().is_copied) return "copied";
  const std::optional<Destination>& stop = slip.value().resumes_at;
  return stop ? stop->exchange + "|" + stop->routing_key : "finished";
}

// One publish by a route's name, as the broker gets it.
struct StampedByName {
  Stamped stamped;
  Buffer frames;

  StampedByName(std::string_view route, const Buffer& header, size_t frame_bytes_max = 4096) {
    const config::RoutingTable& routing = routes_with_slips();
    proto::UuidGenerator uuids{random_words(1)};
    const proto::Publish publish{"bellhop.route", route, false, false};
    const proto::ContentHeader decoded = proto::decode_content_header(header).value();
    const std::string origin = "shop@host";
    stamped = Stamper(uuids).write(
        frames, 1, {publish, decoded, routing, *routing.by_name(route), origin, nullptr, 0, true},
        frame_bytes_max);
  }
};

}  // namespace

TEST_CASE("a slip resumes at a step of the route's pipeline, and is copied at any other", "[copied_slip]") {
  CHECK(fate_on("shop", run_at("check,pay,ship", 1)) == "shop|pay");
  CHECK(fate_on("shop", run_at("check,wrap,pay,ship", 1)) == "shop|wrap");
  CHECK(fate_on("mail", run_at("check,pay,ship", 1)) == "copied");
  CHECK(fate_on("mail", run_at("of,another,sidecar", 0)) == "copied");
  CHECK(fate_on("mail", run_at("alone", 0)) == "copied");
  CHECK(fate_on("mail", run_at("check,pay,ship", 3)) == "finished");
  CHECK(fate_on("mail", run_at(",", 0)) == "finished");
}

TEST_CASE("a slip resumes at a removed step if its other steps are the pipeline's", "[copied_slip]") {
  CHECK(fate_on("shop", run_at("check,gone,ship", 1)) == "shop|gone");
  CHECK(fate_on("shop", run_at("check,send,ship", 1)) == "shop|send");
  CHECK(fate_on("shop", run_at("check,gone,other", 1)) == "copied");
  // `file` was never a step of shop: this is a run of audit, which shares `check` with it.
  CHECK(fate_on("shop", run_at("check,file", 1)) == "copied");
}

TEST_CASE("an undo's slip resumes only in its own pipeline", "[copied_slip]") {
  CHECK(fate_on("shop", run_at("check.undo,failed", 0)) == "shop|check.undo");
  CHECK(fate_on("shop", run_at("check.undo,failed", 1)) == "shop|failed");
  CHECK(fate_on("shop", run_at("gone.undo,check.undo,failed", 0)) == "shop|gone.undo");
  CHECK(fate_on("mail", run_at("check.undo,failed", 0)) == "copied");
  CHECK(fate_on("mail", run_at("check.undo,failed", 1)) == "copied");
  CHECK(fate_on("mail", run_at("unknown.undo,failed", 0)) == "copied");
}

TEST_CASE("an itinerary resumes at a stop of the route, and is copied at any other", "[copied_slip]") {
  CHECK(fate_on("tour", tour_of(stop_json("events", "a"))) == "events|a");
  CHECK(fate_on("tour", tour_of(stop_json("events", "b"), stop_json("events", "a"))) == "copied");
  CHECK(fate_on("shop", tour_of(stop_json("shop", "pay"))) == "shop|pay");
  CHECK(fate_on("shop", tour_of(stop_json("", "shop.pay"))) == "|shop.pay");
  CHECK(fate_on("shop", tour_of(stop_json("shop", "gone"), stop_json("shop", "check"))) == "shop|gone");
  CHECK(fate_on("shop", tour_of(stop_json("events", "a"), stop_json("shop", "check"))) == "copied");
  CHECK(fate_on("shop", tour_of(stop_json("", "pay"))) == "copied");
  CHECK(fate_on("shop", tour_of("")) == "finished");
  CHECK(fate_on("shop", tour_of("{")) == "refused");
  CHECK(fate_on("mail", tour_of(stop_json("mail", "send"))) == "refused");  // by slip.allowed_exchanges
}

TEST_CASE("a declared route resumes on a route whose itinerary leads to its step", "[copied_slip]") {
  CHECK(fate_on("tour", run_at("check,pay,ship", 1)) == "shop|pay");
  CHECK(fate_on("tour", run_at("render,send", 1)) == "mail|send");
  CHECK(fate_on("tour", run_at("check,pay,ship", 0)) == "copied");
  CHECK(fate_on("tour", run_at("a", 0)) == "copied");
}

TEST_CASE("a slip is copied while another message of its run is held at its position", "[copied_slip]") {
  InputIndex held;
  const HeaderTexts at_pay = run_at("check,pay,ship", 1);
  {
    const InputIndex::Entry input(held, {"old", 1}, "input");
    CHECK(fate_on("shop", at_pay, &held, "another") == "copied");
    CHECK(fate_on("shop", at_pay, &held, "") == "copied");
    CHECK(fate_on("tour", at_pay, &held, "another") == "copied");
    CHECK(fate_on("shop", at_pay, &held, "input") == "shop|pay");
    CHECK(fate_on("shop", run_at("check,pay,ship", 2), &held, "another") == "shop|ship");
    CHECK(fate_on("shop", run_at("check,pay,ship", 1, "other run"), &held, "another") == "shop|pay");
  }
  CHECK(fate_on("shop", at_pay, &held, "another") == "shop|pay");
  const InputIndex::Entry without_run(held, {"", 1}, "input");
  CHECK(fate_on("shop", run_at("check,pay,ship", 1, ""), &held, "another") == "shop|pay");
}

TEST_CASE("a replaced slip takes along all that belonged to its run and delivery", "[copied_slip]") {
  HeaderTexts headers = run_at("check.undo,failed", 0);
  for (const char* name : {"bellhop-route-start",
                           "bellhop-failed-step",
                           "bellhop-failed-route",
                           "bellhop-reason",
                           "x-acemq-attempt",
                           "x-acemq-error",
                           "bellhop-retry",
                           "bellhop-ack",
                           "bellhop-payload-size",
                           "bellhop-sent-at",
                           "acemq-replay-count",
                           "acemq-replayed-from",
                           "acemq-replayed-at",
                           "bellhop-parent-run",
                           "bellhop-routing-key",
                           "bellhop-expiration",
                           "bellhop-user-id",
                           "bellhop-cc",
                           "bellhop-bcc",
                           "bellhop-claim-key",
                           "x-death",
                           "x-first-death-queue",
                           "x-delivery-count",
                           "tenant",
                           "CC"})
    headers[name] = "7";
  const Republished sent(StampedByName("tour", header_having(encoded_fields(headers))).frames);
  CHECK(sent.exchange == "events");
  CHECK(sent.headers() ==
        HeaderTexts{{"tenant", "7"},
                    {"CC", "7"},
                    {"bellhop-parent-run", "old"},
                    {"acemq-routing-slip", routes_with_slips().by_name("tour")->itinerary->to_json()}});
}

TEST_CASE("a replaced slip is an ordinary start, without the retired steps", "[copied_slip]") {
  HeaderTexts headers = run_at("check,pay,ship", 1);
  headers["x-acemq-attempt"] = "3";
  const StampedByName start("mail", header_having(encoded_fields(headers), {{proto::message_id, "m"}}));
  const Republished sent(start.frames);
  HeaderTexts now = sent.headers();
  CHECK(sent.exchange + "|" + sent.routing_key == "mail|render");
  CHECK(now["x-acemq-route"] == "render,send");
  CHECK(now["x-acemq-route-position"] == "0");
  CHECK(now["bellhop-parent-run"] == "old");
  CHECK(now["x-acemq-attempt"] == "1");  // the envelope's
  CHECK(now.contains("bellhop-sent-at"));
  CHECK(property_in(sent.header, proto::message_id) == "m");
  REQUIRE(now["x-acemq-route-id"].size() == 36);
  CHECK(start.stamped.start_key == start_key_of_run(now["x-acemq-route-id"]));
}

TEST_CASE("a copied itinerary names no parent", "[copied_slip]") {
  HeaderTexts headers = tour_of(stop_json("events", "a"));
  headers["bellhop-parent-run"] = "older";
  const HeaderTexts now =
      Republished(StampedByName("shop", header_having(encoded_fields(headers))).frames).headers();
  CHECK(now.at("x-acemq-route") == "check,pay,ship");
  CHECK_FALSE(now.contains("acemq-routing-slip"));
  CHECK_FALSE(now.contains("bellhop-parent-run"));
}

TEST_CASE("a replacement that does not fit, or a malformed table, is refused", "[copied_slip]") {
  Buffer fields = encoded_fields(run_at("alone", 0));
  for (const size_t frame_bytes_max : {size_t{40}, size_t{100}}) {
    const StampedByName start("shop", header_having(fields), frame_bytes_max);
    CHECK(start.stamped.refused_code == 311);
    CHECK(start.frames.empty());
  }
  put_shortstr(fields, "cut");
  CHECK(StampedByName("shop", header_having(fields)).stamped.refused_code == 311);
}
