#include "daemon/spool/forward/forwarded_message.h"

#include "proto/content_header.h"
#include "proto/frame.h"
#include "proto/method.h"
#include "proto/table.h"
#include "test/unit/daemon/spool/spool_folder_fixture.h"

using namespace bellhop;

namespace {

constexpr uint64_t accepted_ms = 1'767'225'600'000;  // 2026-01-01

// A content header with an expiration, and with a mark of an earlier time.
WaitingPublish waiting_with_expiration(const std::string& expiration) {
  WaitingPublish out{7, accepted_ms, 4000, 100, test::publish("hello")};
  Buffer fields, properties;
  proto::put_field(fields, spooled_header, "2020-01-01T00:00:00Z");
  proto::put_field(fields, "x-tenant", "acme");
  put_u32(properties, static_cast<uint32_t>(fields.size()));
  put(properties, fields);
  put_shortstr(properties, expiration);
  Buffer& header = out.publish.header;
  const uint16_t flags = (0x8000 >> proto::headers) | (0x8000 >> proto::expiration);
  store_u16(header.data() + 12, flags);
  put(header, properties);
  return out;
}

struct Sent {
  Buffer bytes;
  proto::Publish publish;
  proto::ContentHeader header;
  std::string body;
};

void forward(const WaitingPublish& waiting, Sent& out) {
  REQUIRE(put_forwarded(out.bytes, 2, waiting, 4096));
  Bytes rest = out.bytes;
  const auto next = [&rest] {
    const auto split = proto::split_frame(rest, 4096);
    REQUIRE(split.status == proto::Split::frame);
    rest = rest.subspan(split.frame.raw.size());
    return split.frame.payload;
  };
  out.publish = proto::decode_publish(next()).value();
  out.header = proto::decode_content_header(next()).value();
  while (!rest.empty()) out.body += as_text(next());
}

}  // namespace

TEST_CASE("a forwarded message says when it was accepted, once", "[spool]") {
  Sent sent;
  forward(waiting_with_expiration("10000"), sent);
  CHECK(sent.publish.exchange == "orders");
  CHECK(sent.body == "hello");
  CHECK(proto::field_text(*proto::find_field(sent.header.header_fields(), spooled_header)) ==
        "2026-01-01T00:00:00Z");
  CHECK(proto::field_text(*proto::find_field(sent.header.header_fields(), "x-tenant")) == "acme");
}

TEST_CASE("an expiration is shorter by the time that was waited", "[spool]") {
  const auto [given, expected] = GENERATE(table<std::string, std::string>(
      {{"10000", "6000"}, {"4000", "0"}, {"1", "0"}, {"not a number", "not a number"}}));
  Sent sent;
  forward(waiting_with_expiration(given), sent);
  CHECK(sent.header.text(proto::expiration) == expected);
}

TEST_CASE("a header that no frame can take is not sent", "[spool]") {
  Buffer out{1};
  WaitingPublish waiting = waiting_with_expiration(std::string(200, '1'));
  CHECK_FALSE(put_forwarded(out, 2, waiting, 200));
  CHECK(out.size() == 1);
}
