// Matches destinations against a step's `fails_to`, and writes them as its entries. Pure.
#pragma once

#include <string>
#include <string_view>

#include "config/config.h"

namespace bellhop::config {

// Returns the first entry that lists this destination, or null.
const FailsTo* find_fails_to(const Habits& habits, std::string_view exchange, std::string_view routing_key);
// Returns YAML, as in { exchange: "errors" }.
std::string show_fails_to_entry(std::string_view exchange, std::string_view routing_key);

}  // namespace bellhop::config
