// Learns an exchange's type, for which AMQP 0-9-1 has no question, from a refused declaration. Pure.
#pragma once

#include <string>
#include <string_view>

#include "daemon/broker/declarations.h"
#include "daemon/broker/reply_texts.h"

namespace bellhop {

// This plugin's exchange returns every mandatory message, and delivers it later all the same.
inline constexpr std::string_view delayed_exchange_type = "x-delayed-message";

// Exchange types that return a mandatory message and keep it: plugins of RabbitMQ and its community.
inline bool is_keeping_type(std::string_view type) {
  return type == "x-recent-history" || type == delayed_exchange_type || type == "x-lvc";
}

// A durable direct exchange with an invalid argument. An exchange that is not there is not made, and of one
// that is there the refusal says what is different, its type first.
inline Declaration question_of_exchange_type(const std::string& exchange) {
  return {Declaration::Kind::exchange, exchange, "", "", {{"alternate-exchange", int32_t{0}}}};
}

// The type that its refusal names, empty when it names none. A type with a dash has two pairs of quotes.
inline std::string type_in_refusal(std::string_view text) {
  Difference found = parse_difference(text).value_or(Difference{});
  std::erase(found.current, '\'');
  return found.what == "type" ? found.current : "";
}

// Whether that refusal found a durable direct exchange without an alternate exchange among its arguments.
inline bool is_plain_direct(std::string_view text) {
  const auto found = parse_difference(text);
  return found && found->what == "alternate-exchange" && found->is_none;
}

}  // namespace bellhop
