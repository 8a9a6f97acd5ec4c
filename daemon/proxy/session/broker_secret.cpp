#include "daemon/proxy/session/broker_secret.h"

#include <functional>
#include <utility>

#include "daemon/broker/own_login.h"

namespace bellhop {

void BrokerSecret::logs_in(const config::Broker& broker, const config::BrokerUrl& url) {
  user_ = own_user_at(broker, url);
  if (user_.empty()) return;
  url_ = url.shown;
  password_hash_ = std::hash<std::string>{}(broker.password_for(url));
}

const std::string* BrokerSecret::renew(const config::Broker& broker, Buffer& out) {
  const config::BrokerUrl* const url = find_login(broker, url_, user_);
  if (user_.empty() || url == nullptr) return nullptr;
  const std::string& password = broker.password_for(*url);
  const size_t hash = std::hash<std::string>{}(password);
  if (std::exchange(password_hash_, hash) == hash) return nullptr;
  put_update_secret(out, password);
  return &password;
}

}  // namespace bellhop
