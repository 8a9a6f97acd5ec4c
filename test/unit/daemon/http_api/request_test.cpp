#include <vector>

#include "daemon/http_api/access_headers.h"
#include "daemon/http_api/framing.h"
#include "daemon/http_api/preferences.h"
#include "daemon/http_api/target.h"
#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("a body has one length, said once and plainly", "[http]") {
  using Headers = std::vector<proto::HttpHeader>;
  CHECK(body_framing(Headers{}).value().body_bytes == 0u);
  CHECK(body_framing(Headers{{"content-length", "42"}}).value().body_bytes == 42u);
  CHECK_FALSE(body_framing(Headers{{"Transfer-Encoding", "Chunked"}}).value().body_bytes);
  const Headers wrong[] = {{{"Content-Length", "1"}, {"Transfer-Encoding", "chunked"}},
                           {{"Content-Length", "1"}, {"content-length", "1"}},
                           {{"Transfer-Encoding", "chunked"}, {"Transfer-Encoding", "chunked"}},
                           {{"Transfer-Encoding", "gzip, chunked"}},
                           {{"Transfer-Encoding", ""}},
                           {{"Content-Length", ""}},
                           {{"Content-Length", "+1"}},
                           {{"Content-Length", "1 "}},
                           {{"Content-Length", "0x1"}},
                           {{"Content-Length", "1, 1"}},
                           {{"Content-Length", "18446744073709551616"}}};
  for (const Headers& headers : wrong) {
    INFO(headers[0].name << ": " << headers[0].value);
    CHECK_FALSE(body_framing(headers));
  }
}

TEST_CASE("a target is its names and its query, decoded once", "[http]") {
  const auto target = read_target("/v1/queues/a%2Fb?vhost=%2Fprod&empty=&flag&x=a=b");
  REQUIRE(target);
  CHECK(target.value().path == std::vector<std::string>{"v1", "queues", "a/b"});
  CHECK(target.value().asked("vhost", "/") == "/prod");
  CHECK(target.value().asked("empty", "usual").empty());
  CHECK(target.value().asked("flag", "usual").empty());
  CHECK(target.value().asked("x", "") == "a=b");
  CHECK(target.value().asked("mandatory", "true") == "true");
  CHECK(read_target("/v1/?").value().query.empty());
  for (const char* wrong : {"", "v1", "/%", "/v1?a=%zz", "/v1?a=1&a=2"}) {
    INFO(wrong);
    CHECK_FALSE(read_target(wrong));
  }
}

TEST_CASE("a Host is this machine's own, or another site's", "[http]") {
  for (const char* own : {"127.0.0.1", "127.0.0.1:5673", "localhost", "LOCALHOST:1", "bellhop:5673",
                          "[::1]:5673", "bellhop.prod.local", "Bellhop.Prod.Local:80"}) {
    INFO(own);
    CHECK(is_own_host(own, "bellhop.prod.local"));
  }
  for (const char* other :
       {"", ":80", "evil.example", "evil.example:5673", "127.0.0.1.evil.example", "[::1", "1.2.3"}) {
    INFO(other);
    CHECK_FALSE(is_own_host(other, "bellhop.prod.local"));
  }
}

TEST_CASE("a preference counts in any list, case and header", "[http]") {
  using Headers = std::vector<proto::HttpHeader>;
  for (const char* const value : {"consumer", "Consumer", "wait=5, consumer", "consumer;a=b,wait=5",
                                  ",\tconsumer =\"\"", "a=\"\\\"\",consumer"})
    CHECK(has_preference(Headers{{"Prefer", "x"}, {"prefer", value}}, "consumer"));
  for (const char* const value :
       {"", "consumers", "a=consumer", "a; consumer", "a=\"b, consumer,\"", "a=\"\\\",consumer", "\"\\"})
    CHECK_FALSE(has_preference(Headers{{"Prefer", value}, {"Other", "consumer"}}, "consumer"));
}
