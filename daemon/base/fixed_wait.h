// Waits that no configuration key sets, and that a test may shorten:
// BELLHOP_TEST_WAITS="close=500,linger=500". test/README.md explains the names. Any thread, also during
// static initialisation.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "proto/result.h"

namespace bellhop {

// Milliseconds by name. The names outlive it.
using TestWaits = std::map<std::string_view, uint64_t>;

Result<TestWaits> parse_test_waits(std::string_view text);

// What the variable says. It is read once, and the daemon does not start if that fails.
const Result<TestWaits>& test_waits();

// `usual_ms`, unless the variable sets `name`.
uint64_t fixed_wait_ms(std::string_view name, uint64_t usual_ms);

}  // namespace bellhop
