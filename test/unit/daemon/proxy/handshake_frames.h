// The frames that open and close a connection.
#pragma once

#include <utility>

#include "test/unit/daemon/proxy/frames.h"

namespace bellhop::test {

inline Buffer connection_start(std::string_view mechanisms = "PLAIN", std::pair<int, int> version = {}) {
  Buffer properties;
  if (version.first != 0)
    proto::put_field(properties, "version",
                     std::to_string(version.first) + "." + std::to_string(version.second));
  return method_frame(0, proto::method::connection_start, [&](Buffer& out) {
    put_u16(out, 9);
    for (const std::string_view text : {as_text(properties), mechanisms, std::string_view("en_US")})
      put_longstr(out, text);
  });
}
inline Buffer connection_start_ok(const std::string& user = "guest", const std::string& password = "guest",
                                  const Buffer& fields = {}) {
  Buffer properties, out;
  put_longstr(properties, as_text(fields));
  proto::put_start_ok(out, {properties, "PLAIN", '\0' + user + '\0' + password, "en_US"});
  return out;
}
inline Buffer connection_tune(uint32_t number, const proto::Tune& tune = {100, 131072, 60}) {
  Buffer out;
  proto::put_tune(out, number, tune);
  return out;
}
inline Buffer connection_open(std::string_view vhost = "/") {
  Buffer out;
  proto::put_open(out, vhost);
  return out;
}
inline Buffer connection_open_ok() {
  return named(0, proto::method::connection_open_ok, "");
}
inline Buffer connection_close(uint16_t code, std::string_view text) {
  Buffer out;
  proto::put_close(out, proto::method::connection_close, 0, {code, text, 0, 0});
  return out;
}
inline Buffer connection_close_ok() {
  return method_frame(0, proto::method::connection_close_ok);
}
inline Buffer greeting_header() {
  return {std::begin(proto::protocol_header), std::end(proto::protocol_header)};
}

}  // namespace bellhop::test
