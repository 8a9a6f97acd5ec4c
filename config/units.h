// Sizes, times and modes as an operator writes them. Units take any case, and a blank may precede them.
// Errors continue a sentence about the value.
#pragma once

#include <cstdint>
#include <string_view>

#include "proto/result.h"

namespace bellhop::config {

// 65536, 64KB, 1.5MiB, 1Mi. KB is 1,000 bytes, Ki and KiB 1,024; 64k is refused as ambiguous. A part of a
// byte counts as a whole one.
Result<uint64_t> parse_bytes(std::string_view text);

// What a time is usually counted in. It only selects the readings that the error for a bare number names.
enum class TimeScale { seconds, days };
// 30s, 1.5s, 10min, 1h30m, 2w, 1y (365 days), or 0.
Result<uint64_t> parse_time_ms(std::string_view text, TimeScale scale = TimeScale::seconds);

// A file mode in octal, at most 0777: 660, 0660 or 0o660.
Result<uint32_t> parse_mode(std::string_view text);
Result<uint64_t> parse_integer(std::string_view text);  // decimal digits only
Result<uint64_t> parse_count(std::string_view text);    // also 10_000, 500.0 and 1e+06, but not 64.000

// The shortest exact form: 65536 -> 64KiB, 90000 -> 90s.
std::string show_bytes(uint64_t bytes);
std::string show_time(uint64_t ms);
std::string show_mode(uint32_t mode);  // 0640

}  // namespace bellhop::config
