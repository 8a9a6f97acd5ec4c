#include "daemon/cli/shell/whole_headers.h"

#include <limits>
#include <utility>

#include "proto/json_members.h"
#include "proto/percent.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// Headers and slip keep their text, and with it their order and their numbers.
Result<void> add_left_out(DoorAnswer& message, const std::string& lease_json) {
  const std::string_view lease = std::string_view(lease_json).substr(0, lease_json.find('\n'));
  if (!proto::is_json(lease, std::numeric_limits<int>::max()) || !proto::is_json_object(lease))
    return Error{"bellhop's answer is not a JSON object"};
  for (const proto::JsonMember& member : proto::json_members(lease)) {
    if (member.key == R"("slip")") message.headers["bellhop-slip"] = member.value;
    if (member.key == R"("headers")") message.headers["amqp-headers"] = member.value;
    if (member.key != R"("properties")") continue;
    for (const proto::JsonMember& property : proto::json_members(member.value)) {
      const std::string name = lower_case(proto::json_text(property.key).value_or(""));
      message.headers[name] = proto::json_text(property.value).value_or("");
    }
  }
  return {};
}

}  // namespace

Result<void> complete_headers(const std::string& socket, DoorAnswer& message,
                              std::function<bool(uint64_t, uint64_t)> goes_on) {
  if (const std::string path = message.header("bellhop-more"); !path.empty()) {
    const DoorAnswer more = ask_door(socket, {.target = path, .is_get = true, .goes_on = std::move(goes_on)});
    const auto added = more.problem.empty() ? add_left_out(message, more.body) : Error{more.problem};
    if (!added) return Error{"cannot get all of the message's headers: " + added.error()};
  }
  const auto encoding = proto::percent_decoded(message.header("amqp-content-encoding"));
  if (encoding && !encoding.value().empty() && proto::is_plain_header(encoding.value())) {
    message.headers["content-encoding"] = encoding.value();
    message.headers.erase("amqp-content-encoding");
  }
  for (const char* name : {"date", "bellhop-lease", "bellhop-more", "bellhop-result-bytes-max"})
    message.headers.erase(name);
  return {};
}

}  // namespace bellhop
