// A broker's URL:
//
//     amqp://[user:password@]host[:port][/vhost][?query]       TCP, port 5672
//     amqps://[user:password@]host[:port][/vhost][?query]      TLS, port 5671
//     amqp+unix://[user:password@]/path[?vhost=vhost&query]    a Unix socket
//
// Port 5672 or 5671 can stand for the scheme. bellhop parses it itself, because rabbitmq-c's parser takes a
// trailing `/` for the empty virtual host.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/config.h"
#include "config/expand.h"
#include "proto/result.h"

namespace bellhop::config {

inline constexpr const char* broker_url_form =
    "amqp://[user:password@]host[:port][/vhost], amqps://... likewise, "
    "amqp+unix://[user:password@]/path[?vhost=vhost]";

struct ParsedUrl {
  BrokerUrl url;
  std::vector<std::pair<std::string, std::string>> query;  // decoded; url_parameters.h knows their meaning
};

// One URL, several joined by commas or semicolons, or one with several hosts: amqp://a:5672,b:5672/vhost.
// User, password, vhost and path are percent-decoded. `/` alone names no vhost; `//`, `/%2F` and `?vhost=/`
// name "/". Errors continue the key's name and never show the URL, because it may hold a password.
// With `has_password_key`, a user may stand without a password.
Result<std::vector<ParsedUrl>> parse_broker_urls(std::string_view text, bool has_password_key = false);

// Percent-encodes what a ${...} has put into a user or password and what would end it there. A valid %XX
// stays, and so does a colon: one variable may hold user:password.
std::string escape_credentials(const Expansion& url);

}  // namespace bellhop::config
