#include "daemon/pipeline/retry.h"

#include "daemon/pipeline/replayed.h"
#include "daemon/pipeline/return_address.h"
#include "test/unit/daemon/pipeline/republished.h"

using namespace bellhop;
using namespace bellhop::test;

namespace {

Attempt first_attempt(const HeaderTexts& headers, const PropertyTexts& properties = {}) {
  return attempt_of("q", "mail", "out", header_having(encoded_fields(headers), properties));
}

Republished waiting_copy(const Attempt& attempt, std::string_view reason = {}) {
  return Republished(retry_of(attempt, as_guest, 30000, attempt.number + 1, reason));
}

// The broker adds the wait queue's death.
Attempt after_wait(const Attempt& attempt, std::string_view reason = {}) {
  const Republished copy = waiting_copy(attempt, reason);
  const Buffer deaths = encoded_fields({{"x-death", "waited"}, {"x-first-death-queue", copy.exchange}});
  HeaderRewrite edits(proto::decode_content_header(copy.header).value());
  edits.append = deaths;
  const auto header = edits.payload(8192);
  return attempt_of("q", "bellhop.return.q", copy.routing_key, header.value());
}

Republished dead_letter_of(const Attempt& attempt, std::string_view error) {
  return Republished(bellhop::dead_letter_of(attempt, as_guest, error));
}

const HeaderTexts on_undo_slip{
    {"x-acemq-route", "a.undo,failed"}, {"bellhop-failed-step", "b"}, {"bellhop-reason", "no stock"}};

}  // namespace

TEST_CASE("a waiting copy has nothing that would end, spread or refuse it", "[retry]") {
  const Republished copy = waiting_copy(first_attempt(
      {{"CC", "c"}, {"BCC", "b"}, {"x-death", "old"}, {"x-delivery-count", "2"}, {"bellhop-claim-key", "k"}},
      {{proto::expiration, "500"}, {proto::user_id, "bob"}}));
  CHECK(copy.exchange == "bellhop.wait.30s.q");
  CHECK(copy.routing_key == "out");
  CHECK(copy.headers() == HeaderTexts{{"bellhop-cc", "c"},
                                      {"bellhop-bcc", "b"},
                                      {"bellhop-claim-key", "k"},
                                      {"bellhop-expiration", "500"},
                                      {"bellhop-user-id", "bob"},
                                      {"bellhop-retry", "(table)"},
                                      {"x-bellhop-retry", "(table)"}});
  CHECK(property_in(copy.header, proto::expiration).empty());
  CHECK(property_in(copy.header, proto::user_id).empty());
  CHECK(texts_in(proto::find_field(fields_in(copy.header), "bellhop-retry")->value.subspan(4)) ==
        HeaderTexts{{"queue", "q"},
                    {"attempt", "2"},
                    {"exchange", "mail"},
                    {"routing-key", "out"},
                    {"headers", "(table)"}});
}

TEST_CASE("a message comes back as it was, round after round", "[retry]") {
  // bellhop-bcc is an earlier hop's, and x-death the application's own count.
  HeaderTexts headers{{"CC", "c"}, {"bellhop-bcc", "b"}, {"x-death", "old"}, {"tenant", "acme"}};
  Attempt attempt = first_attempt(headers, {{proto::expiration, "500"}, {proto::user_id, "bob"}});
  CHECK_FALSE(attempt.has_waited);
  for (const int64_t number : {2, 3, 4}) {
    attempt = after_wait(attempt);
    headers["x-acemq-attempt"] = std::to_string(number);
    CHECK(attempt.has_waited);
    CHECK(attempt.number == number);
    CHECK(attempt.exchange == "mail");
    CHECK(attempt.routing_key == "out");
    CHECK(texts_in(fields_in(attempt.header_payload)) == headers);
    CHECK(property_in(attempt.header_payload, proto::expiration) == "500");
    CHECK(property_in(attempt.header_payload, proto::user_id) == "bob");
  }
}

TEST_CASE("bellhop-retry counts only from its own queue's return exchange", "[retry]") {
  const Buffer header = waiting_copy(first_attempt({})).header;
  for (const auto& [queue, exchange] : {std::pair{"q", "mail"},
                                        {"q", "bellhop.return.r"},
                                        {"r", "bellhop.return.r"},
                                        {"r", "bellhop.return.q"}}) {
    const Attempt attempt = attempt_of(queue, exchange, "key", header);
    CHECK(attempt.number == 1);
    CHECK(attempt.exchange == exchange);
    CHECK(std::ranges::equal(attempt.header_payload, header));
  }
  CHECK(after_wait(attempt_of("q", "mail", "out", header)).number == 2);
}

TEST_CASE("a bellhop-retry that cannot be read is a first attempt", "[retry]") {
  const auto has_waited = [](Bytes header) {
    return attempt_of("q", "bellhop.return.q", "k", header).has_waited;
  };
  CHECK_FALSE(has_waited(header_having(encoded_fields({{"bellhop-retry", "text"}}))));
  for (const HeaderTexts& note : {HeaderTexts{{"queue", "q"}},
                                  {{"queue", "q"}, {"attempt", "9223372036854775807"}},
                                  {{"queue", "q"}, {"attempt", "2"}, {"exchange", std::string(256, 'e')}}}) {
    Buffer fields;
    proto::put_table_field(fields, "bellhop-retry", encoded_fields(note));
    CHECK_FALSE(has_waited(header_having(fields)));
  }
  const Buffer whole = waiting_copy(first_attempt({})).header;
  CHECK(has_waited(whole));
  for (size_t size = 0; size < whole.size(); ++size) CHECK_FALSE(has_waited(Bytes(whole).first(size)));
}

TEST_CASE("a first delivery gets attempt 1, unless the application counts", "[retry]") {
  CHECK(texts_in(fields_in(with_first_attempt(ParsedHeader(header_having({}))).value())) ==
        HeaderTexts{{"x-acemq-attempt", "1"}});
  CHECK_FALSE(with_first_attempt(ParsedHeader(header_having(encoded_fields({{"x-acemq-attempt", "3"}})))));
}

TEST_CASE("the last reason that was given reaches the worker and the dead letter", "[retry]") {
  const Attempt third = after_wait(after_wait(first_attempt({}), "busy"));
  CHECK(header_text(fields_in(third.header_payload), "bellhop-reason") == "busy");
  CHECK(exhausted_error(third, "") == "exhausted 3 attempts: busy");
  CHECK(exhausted_error(third, "down") == "exhausted 3 attempts: down");
  CHECK(exhausted_error(first_attempt({}), "") == "exhausted 1 attempt");
  const Republished dead = dead_letter_of(third, exhausted_error(third, ""));
  CHECK(dead.exchange.empty());
  CHECK(dead.routing_key == "q.dlq");
  CHECK(dead.headers() == HeaderTexts{{"x-acemq-attempt", "3"},
                                      {"x-acemq-error", "exhausted 3 attempts: busy"},
                                      {"bellhop-routing-key", "out"}});
  CHECK(original_routing_key(fields_in(dead.header), "q.dlq", "q") == "out");
}

TEST_CASE("an undo step's retries keep the reason why the run failed", "[retry]") {
  const Attempt second = after_wait(first_attempt(on_undo_slip), "busy");
  CHECK(header_text(fields_in(second.header_payload), "bellhop-reason") == "no stock");
  const HeaderTexts dead = dead_letter_of(second, exhausted_error(second, "")).headers();
  CHECK(dead.at("bellhop-reason") == "no stock");
  CHECK(dead.at("x-acemq-error") == "exhausted 2 attempts: busy");
}

TEST_CASE("a long reason is cut between characters", "[retry]") {
  std::string reason;
  for (int i = 0; i < 400; ++i) reason += "\xE2\x82\xAC";
  CHECK(after_wait(first_attempt({}), reason).last_reason == reason.substr(0, 1023));
  CHECK(dead_letter_of(first_attempt({}), reason).headers().at("x-acemq-error") == reason.substr(0, 1023));
}

TEST_CASE("a waiting copy goes without old deaths rather than not at all", "[retry]") {
  const Attempt second = after_wait(first_attempt({{"x-death", std::string(4000, 'd')}, {"a", "1"}}));
  CHECK(texts_in(fields_in(second.header_payload)) == HeaderTexts{{"a", "1"}, {"x-acemq-attempt", "2"}});
  const Buffer frames =
      retry_of(first_attempt({{"a", std::string(4050, 'a')}}), as_guest, 1000, 2, "").frames(as_guest);
  CHECK(frames.empty());
}

TEST_CASE("a retry's note is also read under the name that AMQP 1.0 shows", "[retry]") {
  Buffer fields;
  proto::put_table_field(fields, "x-bellhop-retry", encoded_fields({{"queue", "q"}, {"attempt", "2"}}));
  const Attempt attempt = attempt_of("q", "bellhop.return.q", "k", header_having(fields));
  CHECK(attempt.number == 2);
  CHECK(texts_in(fields_in(attempt.header_payload)) == HeaderTexts{{"x-acemq-attempt", "2"}});
}

TEST_CASE("a replay starts the attempts again", "[retry]") {
  const Buffer waited = waiting_copy(after_wait(first_attempt({}))).header;
  const Buffer replayed = replayed_header(waited, {"q.dlq", "now", "guest"}, 4096).value();
  CHECK(attempt_of("q", "bellhop.return.q", "out", replayed).number == 1);
}
