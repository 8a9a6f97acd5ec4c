#include "config/plan_header.h"

#include <algorithm>
#include "proto/itinerary.h"
#include "proto/percent.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop::config {

namespace {

constexpr size_t plan_bytes_max = 16384;
constexpr std::string_view reply_entry = ",=reply";

// Whether the entries put the step on that queue. An undo step advances as its step does.
bool is_planned(std::span<const std::string> entries, const std::string& pipeline, std::string_view step,
                std::string_view queue) {
  const std::string name = proto::percent_encoded(step),
                    on_queue = name + "=" + proto::percent_encoded(queue);
  const bool is_default_queue = queue == pipeline + "." + std::string(step);
  return std::ranges::any_of(entries, [&](const std::string& entry) {
    return entry == on_queue ||
           (is_default_queue &&
            (entry == name || entry.substr(0, entry.find('=')).append(undo_suffix) == name));
  });
}

}  // namespace

void put_plan_header(Buffer& fields, const Pipeline& pipeline) {
  std::string text = proto::percent_encoded(pipeline.name);
  const size_t name_bytes = text.size();
  for (size_t i = 0; i < pipeline.step_options.size(); ++i) {
    const std::string& step = pipeline.steps[i];
    if (pipeline.step_options[i].advance.value_or(Advance::publish) == Advance::publish ||
        pipeline.is_retired(step))
      continue;
    text += "," + proto::percent_encoded(step);
    if (pipeline.existing_queues.contains(step))
      text += "=" + proto::percent_encoded(pipeline.queue_of(step));
  }
  if (text.size() + reply_entry.size() > plan_bytes_max) text.resize(name_bytes);
  if (pipeline.answers) text += reply_entry;
  if (text.size() != name_bytes) proto::put_field(fields, plan_header, text);
}

bool plans_reply(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, plan_header);
  return field && proto::field_string(*field).value_or("").ends_with(reply_entry);
}

Result<std::optional<UnknownStep>> unknown_step_of(Bytes header_fields, std::string_view queue,
                                                   const Config& config) {
  const auto field = proto::find_field(header_fields, plan_header);
  const auto slip = field ? proto::RoutingSlip::from(header_fields, {}) : std::nullopt;
  if (!slip || slip->is_finished()) return std::optional<UnknownStep>{};
  const std::string_view text = proto::field_string(*field).value_or(""), step = *slip->current();
  if (text.size() > plan_bytes_max || !proto::is_plain_header(text)) return Error{};
  const std::vector<std::string> entries = proto::split_route(text);
  if (entries.size() < 2) return Error{};
  const auto name = proto::percent_decoded(entries.front());
  if (!name || name.value().size() > UINT8_MAX) return Error{};

  const auto known = std::ranges::find(config.pipelines, name.value(), &Pipeline::name);
  if ((known != config.pipelines.end() && known->find_step(step) != nullptr) || step.size() > UINT8_MAX ||
      !is_planned(std::span(entries).subspan(1), name.value(), step, queue) ||
      proto::itinerary_text(header_fields))
    return std::optional<UnknownStep>{};
  return std::optional(UnknownStep{"step '" + std::string(step) + "' of pipeline '" + name.value() + "'",
                                   !slip->next() && !text.ends_with(reply_entry)});
}

}  // namespace bellhop::config
