// BrokerSecret: which of the configuration's passwords a session's broker has last been told. With OAuth 2
// the password is a token, and RabbitMQ serves a connection only until that expires. One thread (the
// session's).
#pragma once

#include <string>

#include "config/config.h"
#include "proto/bytes.h"

namespace bellhop {

class BrokerSecret {
 public:
  // The session logs in at `url`, with the credentials of `broker` if it has any.
  void logs_in(const config::Broker& broker, const config::BrokerUrl& url);
  // Appends connection.update-secret to `out` if `broker` has another password for the same user at the same
  // URL. The secret of another broker or user is not for this connection.
  // Returns the new password, or null.
  const std::string* renew(const config::Broker& broker, Buffer& out);
  // Empty where bellhop has no password of its own.
  const std::string& user() const { return user_; }

 private:
  std::string url_, user_;  // user_ is empty where bellhop has no password of its own
  size_t password_hash_ = 0;
};

}  // namespace bellhop
