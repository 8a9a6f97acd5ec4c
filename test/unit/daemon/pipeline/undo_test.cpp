#include "daemon/pipeline/undo.h"

#include "config/load.h"
#include "config/problems.h"
#include "test/unit/daemon/pipeline/republished.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

const config::RoutingTable& shop_routing() {
  static const config::RoutingTable table(std::make_shared<const config::Config>(config::load_text(R"(
broker: { url: amqp://localhost }
pipelines:
  shop: { steps: [validate, { name: reserve, undo: true }, { name: charge, undo: true }, dispatch], advance: publish }
  plain: { steps: [one, two, three], advance: publish }
)",
                                                                                                   "test")
                                                                                     .config));
  return table;
}

HeaderTexts standing_at(int position, const std::string& route = "validate,reserve,charge,dispatch") {
  return {{"x-acemq-route", route},
          {"x-acemq-route-position", std::to_string(position)},
          {"x-acemq-route-id", "run"}};
}

Result<std::optional<Undo>> failing_in(const std::string& queue, const Buffer& fields) {
  return undo_of(fields, *shop_routing().plan_for_queue(queue), shop_routing(), "no van", "fresh");
}

// The steps of the undo, "none", or the error.
std::string undone_from(const std::string& queue, const Buffer& fields) {
  const auto undo = failing_in(queue, fields);
  if (!undo) return undo.error();
  return undo.value() ? config::listed(undo.value()->steps) : "none";
}

Result<NextStop> hop_from(const std::string& queue, const Buffer& fields) {
  return next_stop(KnownFields(fields), "", shop_routing().step_of_queue(queue), shop_routing(), "fresh", 0);
}

Buffer undo_fields() {
  return failing_in("shop.dispatch", encoded_fields(standing_at(3))).value()->fields;
}

}  // namespace

TEST_CASE("the steps that ran are undone in reverse, but not the one that failed", "[undo]") {
  CHECK(undone_from("shop.dispatch", encoded_fields(standing_at(3))) == "charge.undo, reserve.undo, failed");
  CHECK(undone_from("shop.charge", encoded_fields(standing_at(2))) == "reserve.undo, failed");
  CHECK(undone_from("shop.reserve", encoded_fields(standing_at(1))) == "none");
  CHECK(undone_from("shop.dispatch", encoded_fields(standing_at(1, "charge,dispatch"))) ==
        "charge.undo, failed");
}

TEST_CASE("no undo starts without a declared slip at the step that failed", "[undo]") {
  CHECK(undone_from("shop.dispatch", {}) == "none");
  CHECK(undone_from("shop.dispatch", encoded_fields(standing_at(2))) == "none");
  CHECK(undone_from("shop.dispatch", encoded_fields(standing_at(9))) == "none");
  CHECK(undone_from("plain.two", encoded_fields(standing_at(1, "gone,two"))) == "none");
  CHECK(undone_from("shop.reserve.undo", hop_from("shop.charge.undo", undo_fields()).value().fields) ==
        "none");
  HeaderTexts both = standing_at(3);
  both["acemq-routing-slip"] = R"({"steps":[]})";
  CHECK(undone_from("shop.dispatch", encoded_fields(both)) == "none");
}

TEST_CASE("a finished step that the configuration has lost makes a dead letter", "[undo]") {
  CHECK(
      undone_from("shop.dispatch", encoded_fields(standing_at(2, "reserve,wrap,dispatch"))) ==
      "cannot be undone: the finished step 'wrap' is no longer in the configuration; it failed with: no van");
}

TEST_CASE("a slip that was made mid-route undoes nothing before its start", "[undo]") {
  const Buffer fields = hop_from("shop.charge", {}).value().fields;
  CHECK(header_text(fields, "bellhop-route-start") == "2:fresh");
  CHECK(undone_from("shop.dispatch", fields) == "charge.undo, failed");
  const Buffer two_hops = hop_from("shop.charge", hop_from("shop.reserve", {}).value().fields).value().fields;
  CHECK(header_text(two_hops, "bellhop-route-start") == "1:fresh");
  CHECK_FALSE(proto::find_field(hop_from("plain.two", {}).value().fields, "bellhop-route-start"));
}

TEST_CASE("what was copied from another run does not count", "[undo]") {
  HeaderTexts copied = standing_at(2);
  copied.insert(
      {{"bellhop-route-start", "2:other"}, {"bellhop-failed-step", "x"}, {"bellhop-reason", "old"}});
  CHECK_FALSE(is_undo(encoded_fields(copied)));
  CHECK(undone_from("shop.charge", encoded_fields(copied)) == "reserve.undo, failed");
  CHECK(texts_in(hop_from("shop.charge", encoded_fields(copied)).value().fields) == standing_at(3));
}

TEST_CASE("an undo is the input on a new slip, with its claim and without its attempts", "[undo]") {
  HeaderTexts headers = standing_at(3);
  headers.insert({{"payment", "p-1"},
                  {"bellhop-claim-key", "k"},
                  {"x-acemq-attempt", "4"},
                  {"x-acemq-error", "old"},
                  {"bellhop-reason", "busy"},
                  {"x-delivery-count", "1"},
                  {"CC", "c"}});
  const Attempt input = attempt_of("shop.dispatch", "shop", "dispatch",
                                   header_having(encoded_fields(headers), {{proto::expiration, "500"}}));
  const Republished undo(
      start_of_undo(input, *failing_in("shop.dispatch", encoded_fields(headers)).value(), "guest"));
  CHECK(undo.exchange == "shop");
  CHECK(undo.routing_key == "charge.undo");
  HeaderTexts expected = standing_at(0, "charge.undo,reserve.undo,failed");
  expected.insert({{"payment", "p-1"},
                   {"bellhop-claim-key", "k"},
                   {"x-acemq-attempt", "1"},
                   {"bellhop-failed-step", "dispatch"},
                   {"bellhop-failed-route", "validate,reserve,charge,dispatch"},
                   {"bellhop-reason", "no van"},
                   {"bellhop-cc", "c"},
                   {"bellhop-expiration", "500"}});
  CHECK(undo.headers() == expected);
  CHECK(proto::decode_content_header(undo.header).value().property[proto::delivery_mode][0] == 2);
}

TEST_CASE("an undo's hops take the failure along to the failed queue", "[undo]") {
  const NextStop last =
      hop_from("shop.reserve.undo", hop_from("shop.charge.undo", undo_fields()).value().fields).value();
  CHECK(last.to.exchange == "shop");
  CHECK(last.to.routing_key == "failed");
  CHECK(is_undo(last.fields));
  CHECK(header_text(last.fields, "bellhop-reason") == "no van");
  CHECK_FALSE(hop_from("shop.charge.undo", {}));
}

TEST_CASE("a hop drops what belongs to one step's attempts", "[undo]") {
  for (const char* name :
       {"bellhop-retry", "bellhop-reason", "bellhop-payload-size", "bellhop-claim-time", "x-death"})
    CHECK(is_dropped_by_hop(name));
  CHECK_FALSE(is_dropped_by_hop("payment"));
}

TEST_CASE("a failed run starts again at a step of its route, as a new run", "[undo]") {
  const Buffer fields = restarted_slip(undo_fields(), "charge", "again").value();
  HeaderTexts expected = standing_at(2);
  expected["x-acemq-route-id"] = "again";
  expected["bellhop-route-start"] = "2:again";
  CHECK(texts_in(fields) == expected);
  CHECK(restarted_slip(undo_fields(), "wrap", "again").error() ==
        "its route has no step 'wrap', only validate, reserve, charge, dispatch");
  CHECK_FALSE(restarted_slip(encoded_fields(standing_at(1)), "charge", "again"));
}

TEST_CASE("a run that starts again leaves out the steps that were retired since", "[undo]") {
  CHECK(texts_in(restarted_slip(undo_fields(), "charge", "again", {"validate", "dispatch"}).value()) ==
        HeaderTexts{{"x-acemq-route", "reserve,charge"},
                    {"x-acemq-route-position", "1"},
                    {"x-acemq-route-id", "again"},
                    {"bellhop-route-start", "1:again"}});
  CHECK_FALSE(restarted_slip(undo_fields(), "charge", "again", {"charge"}));
}
