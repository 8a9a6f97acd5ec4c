#include "daemon/broker/sidecar_info.h"

#include <mutex>
#include <nlohmann/json.hpp>

#include "proto/json_members.h"
#include "proto/table.h"

namespace bellhop {

namespace {

using Json = nlohmann::ordered_json;

struct OwnInfo {
  std::mutex mutex;
  std::function<SidecarInfo()> read;
};

// It is never destroyed, because a thread may still log in while the process exits.
OwnInfo& own_info() {
  static auto* const own = new OwnInfo;
  return *own;
}

std::string property_text(const SidecarInfo& info) {
  Json all{{"version", info.version}, {"service", info.service}, {"stores", Json::array()}};
  for (const StoreInfo& store : info.stores) {
    Json one{{"name", store.name}, {"id", store.id}};
    if (!store.endpoint.empty()) one["endpoint"] = store.endpoint;
    if (!store.recipients.empty()) one["recipients"] = store.recipients;
    all["stores"].push_back(std::move(one));
  }
  if (info.is_partial) all["partial"] = true;
  return all.dump(-1, ' ', true, Json::error_handler_t::replace);
}

}  // namespace

std::optional<SidecarInfo> parse_sidecar_info(const std::string& text) {
  if (text.size() > 8192 || !proto::is_json(text, 16)) return std::nullopt;  // any client can write it
  try {
    const Json all = Json::parse(text);
    SidecarInfo info{all.at("service").get<std::string>(), all.at("version").get<std::string>()};
    info.is_partial = all.value("partial", false);
    for (const Json& one : all.at("stores"))
      info.stores.push_back({one.value("name", ""), one.value("id", ""), one.value("endpoint", ""),
                             one.value("recipients", std::vector<std::string>())});
    return info;
  } catch (const Json::exception&) {
    return std::nullopt;
  }
}

void set_own_sidecar_info(std::function<SidecarInfo()> read) {
  const std::lock_guard lock(own_info().mutex);
  own_info().read = std::move(read);
}

// RabbitMQ drops a connection whose login frame exceeds 4,096 bytes, or 8,192 in later versions, and does not
// say which beforehand. So the property never takes a frame across either limit.
std::string own_sidecar_property(size_t frame_bytes) {
  constexpr size_t field_overhead_bytes = 40;  // its name and sizes, in either protocol
  const size_t frame_bytes_max = frame_bytes <= 4096 + field_overhead_bytes ? 4096 : 8192;
  std::unique_lock lock(own_info().mutex);
  if (!own_info().read) return {};
  SidecarInfo info = own_info().read();
  lock.unlock();
  while (true) {
    std::string text = property_text(info);
    if (frame_bytes + field_overhead_bytes + text.size() <= frame_bytes_max) return text;
    if (info.stores.empty()) return {};
    info.stores.pop_back();
    info.is_partial = true;
  }
}

proto::StartOk with_sidecar_property(proto::StartOk start_ok) {
  const Bytes own = Reader(start_ok.client_properties).longstr();
  if (!proto::table_is_well_formed(own) || proto::find_field(own, sidecar_property)) return start_ok;
  Buffer frame, fields(own.begin(), own.end());
  proto::put_start_ok(frame, start_ok);
  const std::string text = own_sidecar_property(frame.size());
  if (text.empty()) return start_ok;
  proto::put_field(fields, sidecar_property, text);
  start_ok.client_properties.clear();
  put_longstr(start_ok.client_properties, as_text(fields));
  return start_ok;
}

}  // namespace bellhop
