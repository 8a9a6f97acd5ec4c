#include "daemon/broker/client_login.h"

#include <charconv>

#include "proto/frame.h"
#include "proto/table.h"

namespace bellhop {

using namespace proto;

Bytes properties_of_start(Bytes payload) {
  Reader in(payload);
  in.bytes(6);  // the method and the protocol's version
  return in.longstr();
}

std::pair<int, int> version_in(std::string_view text) {
  std::pair<int, int> version{0, 0};
  const char* const end = text.data() + text.size();
  const char* const dot = std::from_chars(text.data(), end, version.first).ptr;
  if (dot != end) std::from_chars(dot + 1, end, version.second);
  return version;
}

std::pair<int, int> BrokerGreeting::version() const {
  const auto field = find_field(properties_of_start(start), "version");
  return version_in(field ? field_string(*field).value_or("") : "");
}

BrokerGreeting make_greeting(Bytes properties, const Tune& tune) {
  BrokerGreeting out;
  put_u32(out.start, method::connection_start);
  out.start.insert(out.start.end(), {0, 9});  // the protocol's version
  put_longstr(out.start, as_text(properties));
  put_longstr(out.start, "PLAIN AMQPLAIN");
  put_longstr(out.start, "en_US");
  Buffer frame;
  put_tune(frame, method::connection_tune, tune);
  put(out.tune, whole_frame(frame).payload);
  return out;
}

Buffer client_properties(Buffer fields, const std::vector<std::string_view>& capabilities) {
  Buffer flags, table;
  for (const std::string_view name : capabilities) put_bool_field(flags, name, true);
  put_table_field(fields, "capabilities", flags);
  put_longstr(table, as_text(fields));
  return table;
}

ClientLogin::Status ClientLogin::on_method(Bytes payload, Buffer& out) {
  if (is_open()) return Status::ok;
  if (method_number(payload) != awaited_) return Status::broken;
  if (awaited_ == method::connection_start) {
    put(greeting_.start, payload);
    put_start_ok(out, terms_.start_ok);
    awaited_ = method::connection_tune;
  } else if (awaited_ == method::connection_tune) {
    const auto decoded = decode_tune(payload);
    if (!decoded) return Status::broken;
    put(greeting_.tune, payload);
    const Tune& offered = decoded.value();
    if (!terms_.tune_ok) terms_.tune_ok = Tune{offered.channel_max, offered.frame_max_bytes, 0};
    if (is_smaller("frame_max", offered.frame_max_bytes, terms_.tune_ok->frame_max_bytes) ||
        is_smaller("channel_max", offered.channel_max, terms_.tune_ok->channel_max))
      return Status::unfit;
    put_tune(out, method::connection_tune_ok, *terms_.tune_ok);
    put_open(out, terms_.vhost);
    awaited_ = method::connection_open_ok;
  } else {
    awaited_ = 0;
  }
  return Status::ok;
}

bool ClientLogin::is_smaller(const char* limit, uint32_t offered, uint32_t needed) {
  if (offered == 0 || offered >= needed) return false;
  problem_ = std::string("the broker is back with a smaller ") + limit + " (" + std::to_string(offered) +
             "; this connection needs " + std::to_string(needed) + "): connect again";
  return true;
}

}  // namespace bellhop
