// `retention`, which every kind of store but memory has.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "config/config.h"
#include "config/reader.h"

namespace bellhop::config {

// How the warning of a growing store ends.
inline constexpr std::string_view retention_advice =
    "add `retention: 30d`, longer than any message waits, or `retention: never`";

// Nothing: `never`, or the store does not have the key.
std::optional<uint64_t> read_retention(Section& store);

// Whether a directory has `retention: never`. For a bucket, that is the same as no key.
bool keeps_for_ever(const Store& store);

// Warns of each store that the file writes to and that has no `retention`. After routes.
void warn_of_growing_stores(Section& root, const Config& config);

}  // namespace bellhop::config
