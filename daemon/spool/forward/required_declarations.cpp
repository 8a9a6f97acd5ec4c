#include "daemon/spool/forward/required_declarations.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "config/topic.h"
#include "daemon/broker/exchange_type.h"
#include "proto/content_header.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr uint64_t renew_every_ms_min = 50;

// 0: never.
uint64_t expires_ms(const proto::TopologyMethod& queue) {
  const auto field = proto::find_field(queue.arguments, "x-expires");
  return field ? static_cast<uint64_t>(std::max<int64_t>(proto::field_integer(*field).value_or(0), 0)) : 0;
}

}  // namespace

// A message that is set aside needs them again when a person has it retried.
RequiredDeclarations::~RequiredDeclarations() {
  if (lane_.counts.is_empty()) memory_.release(lane_.vhost, version_);
}

// Set-aside messages may stay for weeks, so they must not take the room of new ones.
void RequiredDeclarations::release() {
  const uint64_t version = memory_.required_version(lane_.vhost);
  if (lane_.counts.is_empty() || (is_crowded() && lane_.counts.has_only_set_aside()))
    memory_.release(lane_.vhost, version);
}

bool RequiredDeclarations::are_declared() {
  if (!channel_.is_idle()) return false;
  if (const uint64_t version = memory_.required_version(lane_.vhost); version != version_) {
    if (std::exchange(version_, version) == 0 || !trusts_sessions_) is_due_ = true;
    load();
  }
  if (!std::exchange(is_due_, false)) return true;
  for (const proto::TopologyMethod& each : all_.all()) redeclarer_.post(each);
  return channel_.is_idle();
}

// The required ones go first, because an owed binding may need their exchange. That holds even if the
// messages wait in the virtual host's other lane, whose forwarder may connect later. The opposite case heals
// itself, because the message then comes back.
void RequiredDeclarations::make_owed() {
  if (!channel_.is_idle()) return;
  if (const auto made = std::exchange(making_, {})) memory_.note_made(lane_.vhost, *made);
  if (!memory_.owes(lane_.vhost)) return;
  if (!lane_.counts.has_only_set_aside()) are_declared();
  making_ = memory_.owed(lane_.vhost);
  for (const proto::TopologyMethod& each : making_->all()) redeclarer_.post(each);
}

void RequiredDeclarations::load() {
  all_ = memory_.required(lane_.vhost);
  for (auto* names : {&queues_, &exchanges_, &bound_exchanges_, &expiring_queues_}) names->clear();
  std::set<std::string> routed_by_key{"amq.direct", "amq.topic"};
  patterns_.clear();
  renew_every_ms_ = UINT32_MAX;
  renew_at_ms_ = 0;
  for (const proto::TopologyMethod& each : all_.all()) {
    if (each.number == proto::method::exchange_declare) {
      exchanges_.insert(each.name);
      if (!each.passive && (each.key == "direct" || each.key == "topic")) routed_by_key.insert(each.name);
    } else if (each.number != proto::method::queue_declare) {
      bound_exchanges_.insert(each.source);
      patterns_.insert(config::topic_words(routed_by_key.contains(each.source) ? each.key : "#"));
    } else {
      queues_.insert(each.name);
      const uint64_t life_ms = expires_ms(each);
      if (life_ms == 0) continue;
      expiring_queues_.insert(each.name);
      renew_every_ms_ = std::min(renew_every_ms_, std::max(life_ms / 3, renew_every_ms_min));
    }
  }
  for (const proto::TopologyMethod& each : all_.all()) {
    if (each.number == proto::method::exchange_declare && each.key == delayed_exchange_type)
      bound_exchanges_.erase(each.name);
  }
}

void RequiredDeclarations::renew_expiring(uint64_t now_ms) {
  if (expiring_queues_.empty() || !channel_.is_idle()) return;
  if (renew_at_ms_ == 0) renew_at_ms_ = now_ms + renew_every_ms_;
  if (now_ms < renew_at_ms_) return;
  renew_at_ms_ = 0;
  if (memory_.required_version(lane_.vhost) != version_) load();  // a client may have deleted the queue
  for (const proto::TopologyMethod& each : all_.all()) {
    if (each.is_about_queue() && expiring_queues_.contains(each.name)) redeclarer_.post(each);
  }
}

bool RequiredDeclarations::has_way_for(const SpooledPublish& publish) const {
  if (publish.exchange.empty()) return queues_.contains(publish.routing_key);
  if (!bound_exchanges_.contains(publish.exchange)) return false;
  if (redeclarer_.has_refusals()) return true;  // an exchange may be of another type than declared
  for (const auto& pattern : patterns_) {
    if (config::topic_matches(pattern, publish.routing_key)) return true;
  }
  const auto header = proto::decode_content_header(publish.header);
  return !header || proto::find_field(header.value().header_fields(), "CC") ||
         proto::find_field(header.value().header_fields(), "BCC");
}

bool RequiredDeclarations::lacks_binding(const std::string& exchange) const {
  std::set<std::string> reached{exchange};
  for (std::vector<std::string> left{exchange}; !left.empty();) {
    const std::string source = std::move(left.back());
    left.pop_back();
    for (const proto::TopologyMethod& each : all_.all()) {
      if (each.source != source) continue;
      if (redeclarer_.is_refused(each)) return true;
      if (!each.is_about_queue() && reached.insert(each.name).second) left.push_back(each.name);
    }
  }
  return false;
}

}  // namespace bellhop
