// A length of time as every command prints it.
#pragma once

#include <cstdint>
#include <string>

namespace bellhop {

// "12 ms", "1.5 s", "3 min 20 s", "2 h 5 min", "3 d 4 h"
inline std::string duration_text(uint64_t ms) {
  using std::to_string;
  const uint64_t seconds = ms / 1000, minutes = seconds / 60, hours = minutes / 60;
  if (ms < 1000) return to_string(ms) + " ms";
  if (seconds < 60) return to_string(seconds) + "." + to_string(ms % 1000 / 100) + " s";
  if (minutes < 60) return to_string(minutes) + " min " + to_string(seconds % 60) + " s";
  if (hours < 24) return to_string(hours) + " h " + to_string(minutes % 60) + " min";
  return to_string(hours / 24) + " d " + to_string(hours % 24) + " h";
}

}  // namespace bellhop
