#include "proto/routing_slip.h"

#include <algorithm>

#include "proto/slip_headers.h"
#include "proto/text.h"
#include "proto/utf8.h"

namespace bellhop::proto {

namespace {

// What the libraries' trims take off (those of Python and .NET all of Unicode's white space).
bool is_blank(uint32_t point) {
  return point == ' ' || point == 0xA0 || point == 0x1680 || (point >= 0x2000 && point <= 0x200A) ||
         point == 0x2028 || point == 0x2029 || point == 0x202F || point == 0x205F || point == 0x3000;
}

}  // namespace

std::vector<std::string> split_route(std::string_view route) {
  std::vector<std::string> steps;
  steps.reserve(std::min(static_cast<size_t>(std::ranges::count(route, ',')) + 1, slip_steps_max));
  for (auto step = take_step(route); !step.empty(); step = take_step(route)) steps.emplace_back(step);
  return steps;
}

bool is_step_name(std::string_view name) {
  uint32_t last = ' ';
  for (bool is_first = true; !name.empty(); is_first = false) {
    const auto point = take_code_point(name);
    if (!point || *point == ',' || is_control(*point) || (is_first && is_blank(*point))) return false;
    last = *point;
  }
  return !is_blank(last);
}

Result<RoutingSlip> RoutingSlip::start_of(std::vector<std::string> steps, std::string run_id) {
  if (steps.empty()) return Error{"a routing slip needs at least one step"};
  if (steps.size() > slip_steps_max) {
    return Error{"a routing slip of " + std::to_string(steps.size()) + " steps: at most " +
                 std::to_string(slip_steps_max) + " are allowed"};
  }
  for (const auto& step : steps) {
    if (!is_step_name(step))
      return Error{"a routing slip with a step whose name is not " + std::string(step_name_rule)};
  }
  if (const size_t bytes = joined(steps, ",").size(); bytes > slip_route_bytes_max) {
    return Error{"a routing slip of " + std::to_string(bytes) + " bytes: at most " +
                 std::to_string(slip_route_bytes_max) + " are allowed"};
  }
  RoutingSlip slip;
  slip.steps_ = std::move(steps);
  slip.run_id_ = std::move(run_id);
  return slip;
}

std::optional<RoutingSlip> RoutingSlip::from(Bytes header_fields, std::string_view fresh_run_id) {
  SlipHeaders headers;
  for (TableCursor cursor(header_fields); const auto field = cursor.next();) headers.read(*field);
  const auto& [route, run_id, position] = headers;
  RoutingSlip slip;
  slip.steps_ = split_route(route);
  if (slip.steps_.empty()) return std::nullopt;
  slip.position_ = position;
  slip.run_id_ = run_id.empty() ? fresh_run_id : run_id;
  return slip;
}

std::optional<std::string_view> RoutingSlip::current() const {
  if (is_finished()) return std::nullopt;
  return steps_[position_];
}

std::optional<std::string_view> RoutingSlip::next() const {
  if (is_finished() || position_ + 1 >= steps_.size()) return std::nullopt;
  return steps_[position_ + 1];
}

std::string RoutingSlip::route() const {
  return joined(steps_, ",");
}

void RoutingSlip::to_headers(Buffer& out) const {
  SlipHeaders{route(), run_id_, position_}.write(out);
}

}  // namespace bellhop::proto
