#include "daemon/http_api/access.h"

#include <openssl/crypto.h>

#include "daemon/http_api/access_headers.h"
#include "daemon/log/trouble.h"

namespace bellhop {

namespace {

// Compared without an early end, so that time does not tell how much of a guess was right.
bool is_same(std::string_view secret, std::string_view guess) {
  return secret.size() == guess.size() && CRYPTO_memcmp(secret.data(), guess.data(), guess.size()) == 0;
}

bool is_user(const config::TcpListen& listen, std::string_view login) {
  const size_t colon = login.find(':');
  if (colon == std::string_view::npos) return false;
  const auto known = listen.users.find(std::string(login.substr(0, colon)));
  return known != listen.users.end() && is_same(known->second, login.substr(colon + 1));
}

}  // namespace

std::optional<Answer> refusal_of(const Call& call) {
  const config::TcpListen* const tcp = call.peer->tcp;
  if (tcp == nullptr) return std::nullopt;
  if (const std::string_view origin = call.header("Origin"); !origin.empty()) {
    tell_trouble("request refused", "origin",
                 "HTTP request refused: it has an Origin header, as a web page's has",
                 {{"peer", call.peer->name}, {"origin", origin}});
    return problem(403, "requests of web pages are refused: this one has an Origin header");
  }
  const std::string login = basic_login(call.header("Authorization"));
  if (is_user(*tcp, login)) return std::nullopt;
  if (const std::string_view host = call.header("Host"); !is_own_host(host, tcp->host)) {
    const std::string advice =
        std::string(tcp->users.empty() ? "give the listener `users` and send a password"
                    : login.empty()    ? "send user and password (Basic) without waiting for a challenge"
                                       : "the user and password are not among listen[].users; correct them") +
        ", or use an IP address, localhost, a name without a dot, or the listener's host";
    tell_trouble("request refused", "host", "HTTP request refused: its Host needs a valid password",
                 {{"peer", call.peer->name}, {"host", host}, {"advice", advice}});
    return problem(403, "Host '" + std::string(host) + "' is refused without a valid password: " + advice);
  }
  if (tcp->anonymous) return std::nullopt;
  tell_trouble("login refused", "http", "HTTP login refused", {{"peer", call.peer->name}});
  Answer answer =
      problem(401, "user and password (Basic) are not among this listener's own (listen[].users)");
  answer.headers.push_back({"WWW-Authenticate", "Basic realm=\"bellhop\", charset=\"UTF-8\""});
  return answer;
}

}  // namespace bellhop
