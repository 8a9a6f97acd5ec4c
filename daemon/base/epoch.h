// The wall clock, for times that travel in messages and requests, and elapsed time.
#pragma once

#include <chrono>
#include <cstdint>
#include <ctime>
#include <string>

namespace bellhop {

// Null but in tests that simulate time. Such a test sets it while no other thread runs.
inline const uint64_t* simulated_epoch_ms = nullptr;

inline int64_t epoch_ms() {
  if (simulated_epoch_ms != nullptr) return static_cast<int64_t>(*simulated_epoch_ms);
  using namespace std::chrono;
  return duration_cast<milliseconds>(system_clock::now().time_since_epoch()).count();
}

// `format` is strftime's, for at most 31 bytes.
inline std::string utc_now(const char* format) {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  gmtime_r(&now, &parts);
  char text[32];
  return {text, std::strftime(text, sizeof text, format, &parts)};
}

// Rounded down. Precondition: `begin` is not in the future.
inline uint64_t ms_since(std::chrono::steady_clock::time_point begin) {
  return static_cast<uint64_t>((std::chrono::steady_clock::now() - begin) / std::chrono::milliseconds(1));
}

}  // namespace bellhop
