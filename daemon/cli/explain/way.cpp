#include "daemon/cli/explain/way.h"

#include <algorithm>

#include "config/problems.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/proxy/publish/publish_writer.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop {

namespace {

constexpr size_t trial_frame_bytes_max = 131072;  // RabbitMQ's default frame_max

Buffer content_header_of(const config::TrialPublish& publish) {
  HeaderRewrite header({});
  header.body_bytes = publish.body_bytes;
  for (const auto& [name, text] : publish.headers) header.set(name, text);
  return header.payload(SIZE_MAX).value();
}

// `fields` are those that the broker gets, so a slip that the publisher sent counts too.
void read_steps_ahead(Bytes fields, const config::RoutingTable& routing, Way& way) {
  if (const auto text = proto::itinerary_text(fields)) {
    if (const auto itinerary = proto::Itinerary::parse(*text))
      for (const proto::Stop& stop : itinerary.value().steps())
        way.steps.push_back(stop.name.empty() ? stop.exchange + "/" + stop.routing_key : stop.name);
  } else if (const auto slip = proto::RoutingSlip::from(fields, {}); slip && !slip->is_finished()) {
    way.pipeline = routing.pipeline(way.exchange);
    way.steps.assign(slip->steps().begin() + static_cast<ptrdiff_t>(slip->position()), slip->steps().end());
  }
}

}  // namespace

config::RoutingTable borrowing_table(const config::Config& config) {
  return config::RoutingTable(std::shared_ptr<const config::Config>(std::shared_ptr<void>(), &config));
}

Way way_of(const config::TrialPublish& publish, const config::Config& config,
           const config::RoutingTable& routing) {
  proto::Publish method{"", publish.routing_key};
  if (publish.exchange) method.exchange = *publish.exchange;
  if (publish.route) method = {route_exchange, *publish.route};
  if (publish.queue) method.routing_key = *publish.queue;
  const Buffer payload = content_header_of(publish);
  const proto::ContentHeader header = proto::decode_content_header(payload).value();
  const bool by_name = method.exchange == route_exchange;

  Way way;
  way.plan = plan_for(routing, method, header.header_fields());
  const auto route = std::ranges::find(
      config.routes, way.plan != nullptr ? std::string_view(way.plan->name) : method.routing_key,
      &config::Route::name);
  const bool is_known = route != config.routes.end();
  if (is_known && !route->slip_pipeline.empty() && routing.pipeline(route->slip_pipeline) == nullptr)
    way.refusal = "it starts pipeline " + config::quoted(route->slip_pipeline) + ", which this file lacks";
  else if (way.plan == nullptr)
    way.refusal = is_known ? "by its name, a route needs a slip, or an exchange and a key without wildcards"
                           : "no route has that name";
  else if (!by_name && is_virtual_exchange(method.exchange))
    way.refusal = "only a worker publishes there, and its input decides the way: explain its queue";
  else if (publish.body_bytes > config.limits.message_bytes)
    way.refusal = "the body is larger than limits.message_bytes";
  if (!way.refusal.empty()) return way;

  Buffer frames;
  proto::UuidGenerator uuids([](std::span<uint8_t>) {});  // no id is shown
  Stamper stamper(uuids);
  const Stamped stamped =
      stamper.write(frames, 1, {method, header, routing, *way.plan, config.service, nullptr, 0, by_name},
                    trial_frame_bytes_max);
  way.refusal = stamped.refused_text;
  if (!way.refusal.empty()) return way;
  way.exchange = stamped.exchange;
  way.routing_key = stamped.routing_key;
  way.queue = publish.queue || !way.exchange.empty() ? publish.queue : way.routing_key;
  const config::ClaimCheck& rule = way.plan->claim_check;
  if (rule.offloads() && publish.body_bytes >= rule.threshold_bytes &&
      (rule.replies || !is_direct_reply(method)))
    way.store = rule.store;
  const Bytes sent =
      stamped.as_it_is ? Bytes(payload) : Bytes(frames).first(frames.size() - 1).subspan(stamped.header_at);
  read_steps_ahead(proto::decode_content_header(sent).value().header_fields(), routing, way);
  return way;
}

}  // namespace bellhop
