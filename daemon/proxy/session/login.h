// Who may log in, and to which virtual host (docs/internals/decisions.md, "Who may log in"). The rules are
// the same for every protocol. An error is the text for the client.
#pragma once

#include <string>

#include "daemon/proxy/context/session_state.h"

namespace bellhop {

struct SaslLogin {
  std::string user, password;
};

// For SessionState::login_id. The password counts, because with a token the broker ignores the user's name.
// A login that bellhop cannot read equals no other.
uint64_t login_id_of(const SaslLogin& login, uint64_t session_id);

std::string plain_response(const std::string& user, const std::string& password);
// Of a PLAIN or AMQPLAIN response; empty where there is none.
SaslLogin login_of(const std::string& mechanism, const std::string& response);

// Checks a TCP client against its listener's `users`, and logs a refusal. `tcp` is null for a Unix socket,
// whose peer was checked at accept.
Result<void> check_login(const SessionState& state, const config::TcpListen* tcp,
                         const std::string& mechanism, const SaslLogin& login);
// The virtual host that a client gets at `url` when it asks for `asked`.
Result<std::string> vhost_at_broker(const config::Broker& broker, const config::BrokerUrl& url,
                                    const std::string& asked);

}  // namespace bellhop
