// SlipHeaders reads the three headers of a declared route (routing_slip.h) in place, without allocating.
#pragma once

#include "proto/table.h"

namespace bellhop::proto {

// Removes the first step from a route header's text, and returns it. Empty: there is none.
std::string_view take_step(std::string_view& route);

struct SlipHeaders {
  // False: the field is none of the three. Of a repeated one the last counts, as in a library's map.
  bool read(const Field& field);
  // Appends the three encoded fields.
  void write(Buffer& out) const;

  std::string_view route, run_id;
  uint64_t position = 0;
};

}  // namespace bellhop::proto
