// The Stamper looks for fields to carry only if the start may have any. That must change no byte.
#include <random>

#include "config/load.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/stamp.h"
#include "proto/frame.h"
#include "proto/table.h"
#include "test/support/catch.h"
#include "test/support/hex.h"
#include "test/support/random_words.h"

using namespace bellhop;

namespace {

// The pipeline has no key, so its starts carry no time that could differ between two writes.
const char* const starting_routes = R"(
broker: { url: amqp://localhost }
pipelines: { p: { steps: [ a ] } }
routes:
  - { name: slip, match: { exchange: slip }, slip: { pipeline: p } }
  - { name: stops, match: { exchange: stops }, slip: { itinerary: [ { exchange: x, routing_key: k } ] } }
  - { name: fixed, match: { exchange: fixed }, slip: { pipeline: p }, headers: { x-basic-own: lost } }
)";

// The payload of a content header. Most have nothing that a conversion would damage.
Buffer seeded_start_header(std::mt19937& random) {
  static const std::vector<std::string> fields = {"01'a' 'S' 00000001 'b'",
                                                  "01'n' 'l' 0000000000000007",
                                                  "01't' 't' 01",
                                                  "01'x' 'x' 00000001 FF",
                                                  "01'd' 'D' 02 00000096",
                                                  "01'f' 'F' 00000000",
                                                  "03'x-f' 'A' 00000009 'L' FFFFFFFFFFFFFFFF",
                                                  "03'x-v' 'V'",
                                                  "0A'x-exchange' 'S' 00000000",
                                                  "10'x-bellhop-amqp10' 'S' 00000000",
                                                  "10'x-bellhop-fields' 'S' 00000001 ','",
                                                  "11'bellhop-claim-key' 'x' 00000000",
                                                  "01'?' '?'"};
  Buffer table;
  for (size_t left = random() % 4; left != 0; --left)
    put(table, test::from_hex(fields[random() % (random() % 2 == 0 ? 3 : fields.size())]));
  Buffer header = test::from_hex("003C 0000 0000000000000005 0000");
  const auto add = [&](proto::Property which, std::string_view plain, std::string_view fragile) {
    if (random() % 3 != 0) return;
    store_u16(&header[12], load_u16(&header[12]) | static_cast<uint16_t>(0x8000U >> which));
    put_shortstr(header, random() % 4 == 0 ? fragile : plain);
  };
  if (random() % 5 != 0) {
    store_u16(&header[12], 0x8000U >> proto::headers);
    put_longstr(header, as_text(table));
  }
  add(proto::correlation_id, "c", "urn:uuid:ABC");
  add(proto::reply_to, "answers", "\xFF");
  add(proto::message_id, "m", "urn:uuid:ABC");
  if (random() % 4 == 0) add(proto::cluster_id, "north", "");
  return header;
}

}  // namespace

TEST_CASE("a start carries the fields that its stamped header needs", "[stamp]") {
  config::Loaded loaded = config::load_text(starting_routes, "test");
  REQUIRE(loaded.errors.empty());
  const config::RoutingTable routing(std::make_shared<const config::Config>(std::move(loaded.config)));
  const std::string origin = "shop@host";
  constexpr size_t frame_bytes_max = 4096, starts = 3000;
  proto::UuidGenerator uuids{test::random_words(1)}, same_uuids{test::random_words(1)};
  Stamper carrying(uuids), plain(same_uuids);
  size_t changed = 0;
  for (unsigned seed = 1; seed <= starts; ++seed) {
    std::mt19937 random(seed);
    const Buffer payload = seeded_start_header(random);
    const proto::ContentHeader header = proto::decode_content_header(payload).value();
    const proto::Publish publish{seed % 7 == 0 ? "fixed" : seed % 2 == 0 ? "slip" : "stops", "k"};
    StampInput input{publish, header, routing, routing.find(publish.exchange, "k", {}), origin};
    Buffer short_way, long_way;
    const Stamped stamped = plain.write(long_way, 1, input, frame_bytes_max);
    const size_t plain_bytes = long_way.size();
    if (stamped.refused_code == 0)
      add_carried_fields(long_way, stamped.header_at - proto::frame_head_bytes, frame_bytes_max);
    changed += long_way.size() != plain_bytes ? 1 : 0;
    input.carries_headers = true;
    INFO("seed " << seed << ": " << test::to_hex(payload));
    REQUIRE(carrying.write(short_way, 1, input, frame_bytes_max).refused_code == stamped.refused_code);
    REQUIRE(test::to_hex(short_way) == test::to_hex(long_way));
  }
  CHECK(changed > starts / 5);
  CHECK(changed < starts * 4 / 5);
}
