#include "config/plan_header.h"

#include <algorithm>
#include "config/routing_table.h"
#include "proto/itinerary.h"
#include "proto/percent.h"
#include "proto/routing_slip.h"
#include "proto/table.h"

namespace bellhop::config {

namespace {

constexpr size_t plan_bytes_max = 16384;
constexpr std::string_view reply_entry = ",=reply", exchange_entries = ",=exchange_and_key,=reply";

// Whether the entries after the first put the step on that queue. An undo step advances as its step does.
bool is_planned(std::span<const std::string> entries, const std::string& pipeline, std::string_view step,
                std::string_view queue) {
  const std::string name = proto::percent_encoded(step),
                    on_queue = name + "=" + proto::percent_encoded(queue);
  const bool is_default_queue = queue == pipeline + "." + std::string(step);
  return std::ranges::any_of(
      entries.subspan(std::min<size_t>(1, entries.size())), [&](const std::string& entry) {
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
    if (const std::string* undo = pipeline.undo_step_of(step);
        undo != nullptr && pipeline.existing_queues.contains(*undo))
      text += "," + proto::percent_encoded(*undo) + "=" + proto::percent_encoded(pipeline.queue_of(*undo));
  }
  const std::string_view ending = pipeline.replies_by_exchange ? exchange_entries : reply_entry;
  if (text.size() + ending.size() > plan_bytes_max) text.resize(name_bytes);
  if (pipeline.answers) text += ending;
  if (text.size() != name_bytes) proto::put_field(fields, plan_header, text);
}

bool plans_reply(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, plan_header);
  return field && proto::field_string(*field).value_or("").ends_with(reply_entry);
}

bool plans_reply_by_exchange(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, plan_header);
  return field && proto::field_string(*field).value_or("").ends_with(exchange_entries);
}

std::string planned_pipeline(Bytes header_fields) {
  const auto field = proto::find_field(header_fields, plan_header);
  return planned_pipeline(field ? proto::field_string(*field).value_or("") : "");
}

std::string planned_pipeline(std::string_view text) {
  const size_t name_bytes = text.find(',');
  if (name_bytes >= text.size() || text.size() > plan_bytes_max || !proto::is_plain_header(text)) return {};
  if (name_bytes <= UINT8_MAX && text.find('%') > name_bytes) return std::string(text.substr(0, name_bytes));
  auto name = proto::percent_decoded(text.substr(0, name_bytes));
  return name && name.value().size() <= UINT8_MAX ? std::move(name.value()) : std::string();
}

bool plans_step(std::string_view text, std::string_view pipeline, std::string_view step) {
  if (text.size() > plan_bytes_max || step.empty()) return false;
  const std::vector<std::string> entries = proto::split_route(text);
  const std::string name = proto::percent_encoded(step);
  return !entries.empty() && entries.front() == proto::percent_encoded(pipeline) &&
         std::any_of(entries.begin() + 1, entries.end(), [&name](const std::string& entry) {
           std::string planned = entry.substr(0, entry.find('='));
           return planned == name || planned.append(undo_suffix) == name;
         });
}

Result<std::optional<UnknownStep>> unknown_step_of(Bytes header_fields, std::string_view queue,
                                                   const RoutingTable& routing) {
  const auto field = proto::find_field(header_fields, plan_header);
  const auto slip = field ? proto::RoutingSlip::from(header_fields, {}) : std::nullopt;
  if (!slip || slip->is_finished()) return std::optional<UnknownStep>{};
  const std::string pipeline = planned_pipeline(header_fields);
  if (pipeline.empty()) return Error{};
  const std::string_view text = *proto::field_string(*field), step = *slip->current();
  const std::vector<std::string> entries = proto::split_route(text);

  // On a step's existing queue, a run that stands at another step is an ordinary delivery.
  const PipelineStep here = routing.step_of_queue(queue);
  const bool is_taken =
      here.step != nullptr && (*here.step == step || !here.pipeline->existing_queues.contains(*here.step));
  const bool is_unknown =
      is_taken ? here.pipeline->name != pipeline : is_planned(entries, pipeline, step, queue);
  if (!is_unknown || step.size() > UINT8_MAX || proto::itinerary_text(header_fields))
    return std::optional<UnknownStep>{};
  return std::optional(UnknownStep{
      "step '" + std::string(step) + "' of pipeline '" + pipeline + "' on queue '" + std::string(queue) + "'",
      !slip->next() && !text.ends_with(reply_entry)});
}

}  // namespace bellhop::config
