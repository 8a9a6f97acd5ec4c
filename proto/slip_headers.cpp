#include "proto/slip_headers.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>

#include "proto/routing_slip.h"
#include "proto/text.h"

namespace bellhop::proto {

namespace {

constexpr uint64_t position_max = static_cast<uint64_t>(std::numeric_limits<int64_t>::max());

// A float's whole part. What is no number at all is unreadable, so 0.
uint64_t whole_part(double value) {
  if (!(value >= 1) || std::isinf(value)) return 0;
  // The comparison is exact: this limit is a power of two.
  return value < 9223372036854775808.0 ? static_cast<uint64_t>(value) : position_max;
}

// Any integer width, a float, decimal digits in a string or a byte string.
uint64_t position_of(const Field& field) {
  const uint8_t* at = field.value.data();
  switch (field.type) {
    case 'L':
      // A width that no signed number holds is past every route's end, not unreadable.
      return std::min(load_u64(at), position_max);
    case 'f':
      return whole_part(std::bit_cast<float>(load_u32(at)));
    case 'd':
      return whole_part(std::bit_cast<double>(load_u64(at)));
    default:
      break;
  }
  const auto text = field_string(field);
  const auto value = text ? decimal_integer(*text) : field_integer(field);
  return value && *value > 0 ? static_cast<uint64_t>(*value) : 0;
}

}  // namespace

std::string_view take_step(std::string_view& route) {
  std::string_view name;
  while (name.empty() && !route.empty()) {
    const size_t comma = std::min(route.find(','), route.size());
    name = trimmed(route.substr(0, comma), " \t\r\n\f\v");
    route.remove_prefix(std::min(comma + 1, route.size()));
  }
  return name;
}

bool SlipHeaders::read(const Field& field) {
  if (field.name == slip_position_header) {
    position = position_of(field);
    return true;
  }
  const bool is_route = field.name == slip_route_header;
  if (!is_route && field.name != slip_id_header) return false;
  (is_route ? route : run_id) = field_string(field).value_or("");
  return true;
}

void SlipHeaders::write(Buffer& out) const {
  put_field(out, slip_route_header, route);
  put_field(out, slip_position_header, static_cast<int64_t>(std::min(position, position_max)));
  put_field(out, slip_id_header, run_id);
}

}  // namespace bellhop::proto
