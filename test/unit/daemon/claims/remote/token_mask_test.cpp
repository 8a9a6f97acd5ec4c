#include "daemon/claims/remote/token_mask.h"

#include <memory>
#include <string>

#include "test/support/catch.h"

using namespace bellhop;

namespace {

RemoteRequest request_with_form(const std::string& form) {
  return {.body = std::make_shared<TextBody>(form)};
}

}  // namespace

TEST_CASE("a secret is masked wherever a refusal cuts it after twelve characters", "[token_mask]") {
  const std::string secret = "0123456789ab~!cd ef'gh";
  const RemoteRequest request =
      GENERATE(request_with_form("scope=all&client_secret=0123456789ab~%21cd%20ef%27gh"),
               RemoteRequest{.headers = {"authorization: 0123456789ab~!cd ef'gh"}},
               RemoteRequest{.headers = {"authorization: Bearer 0123456789ab~!cd ef'gh"}},
               RemoteRequest{.headers = {"x-identity-header: 0123456789ab~!cd ef'gh"}});
  for (size_t size = 12; size <= secret.size(); ++size) {
    CAPTURE(size);
    CHECK(without_tokens("refused: " + secret.substr(0, size), request) == "refused: ***");
    CHECK(without_tokens(secret.substr(0, size) + "\nis wrong", request) == "***\nis wrong");
  }
  CHECK(without_tokens("refused: 0123456789a", request) == "refused: 0123456789a");
}

TEST_CASE("the mask of a shortened secret ends with its word", "[token_mask]") {
  const RemoteRequest request = request_with_form("client_secret=0123456789ab%2Fcd%2Befghij");
  const auto masked = [&request](const char* text) { return without_tokens(text, request); };
  CHECK(masked("0123456789ab...ghij is wrong") == "*** is wrong");
  CHECK(masked("0123456789ab[\xe2\x80\xa6]ghij is wrong") == "*** is wrong");
  CHECK(masked("0123456789ab%2Fc or 0123456789ab/c") == "*** or ***");
  CHECK(masked(R"({"error":"0123456789ab\/cd\u002Bef","code":"7"})") == R"({"error":"***","code":"7"})");
  CHECK(masked(R"({"error":"\"0123456789ab\" is wrong"})") == R"({"error":"\"***\" is wrong"})");
  CHECK(masked("<Message>0123456789ab/c</Message>") == "<Message>***</Message>");
}

TEST_CASE("a whole secret of any length is masked, and the text around it stays", "[token_mask]") {
  const RemoteRequest request =
      request_with_form("client_id=0123456789abcdef&client_secret=hush&refresh_token=fedcba9876543210");
  CHECK(without_tokens("client_id=0123456789abcdef&client_secret=hush&refresh_token=fedcba9876543210&a=b",
                       request) == "client_id=0123456789abcdef&client_secret=***&refresh_token=***&a=b");
}
