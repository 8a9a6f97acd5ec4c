#include "daemon/proxy/channel/unsent_publishes.h"

#include <algorithm>
#include <map>

#include "daemon/proxy/channel/dropped_publishes.h"
#include "daemon/proxy/channel/read_facts.h"

namespace bellhop {

namespace {

// The payloads of a publish's first two frames. Each is empty if that frame was sent.
struct UnsentStart {
  Bytes method, header;
};
// By channel and in their order.
using PublishMethods = std::map<uint16_t, std::vector<UnsentStart>>;

PublishMethods publishes_among(const std::vector<Buffer>& starts) {
  PublishMethods found;
  for (const Bytes start : starts) {
    std::vector<UnsentStart>& methods = found[load_u16(start.data() + 1)];
    const Bytes rest = start.subspan(proto::frame_head_bytes);
    const Bytes payload = rest.first(std::min<size_t>(rest.size(), load_u32(start.data() + 3)));
    const bool is_content = start[0] == proto::frame_header || start[0] == proto::frame_body;
    if (is_content && methods.empty()) methods.emplace_back();
    if (start[0] == proto::frame_method && proto::method_number(payload) == proto::method::basic_publish)
      methods.push_back({payload, {}});
    if (start[0] == proto::frame_header) methods.back().header = payload;
  }
  return found;
}

}  // namespace

void UnsentPublishes::report(const SessionState& state, const std::vector<Buffer>& starts,
                             bool has_input_ended) {
  if (std::exchange(has_reported_, true)) {
    copies_.clear();
    incomplete_.clear();
  }
  PublishMethods publishes = publishes_among(starts);
  for (const uint16_t channel : incomplete_) {
    if (publishes[channel].empty()) publishes[channel].emplace_back();
  }
  publishes.erase(state.private_channel_id);
  for (const auto& [channel, methods] : publishes) {
    uint64_t later_count = methods.size();
    for (const auto& [method, header] : methods) {
      --later_count;
      const bool was_never_whole = later_count == 0 && has_input_ended && incomplete_.contains(channel);
      if (was_never_whole || copies_.contains({channel, later_count})) continue;
      const auto publish = proto::decode_publish(method);
      report_dropped(
          state, DropCause::unsent,
          publish ? facts_of_publish(channel, publish.value(), header) : read_facts(channel, header));
    }
  }
}

}  // namespace bellhop
