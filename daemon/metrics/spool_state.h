// The spool's numbers, for metrics, /status and readiness.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

namespace bellhop {

// Why bellhop set a message aside. refused: the broker closed the channel, or cannot take the header.
enum class SetAside : uint8_t { too_old, no_exchange, unroutable, nacked, refused };
inline constexpr std::array<const char*, 5> set_aside_names{"too_old", "no_exchange", "unroutable", "nacked",
                                                            "refused"};

// One virtual host's messages.
struct SpoolCounts {
  std::string vhost;
  uint64_t waiting = 0, set_aside = 0;
  uint64_t forwarded = 0;  // since bellhop's start
};

struct SpoolState {
  std::vector<SpoolCounts> vhosts;  // those that hold something, or did since bellhop's start
  uint64_t waiting = 0, set_aside = 0;
  uint64_t bytes = 0, bytes_max = 0;  // as spool.max_bytes counts them
  uint64_t oldest_age_ms = 0;         // of the messages that wait; 0 when none does
  uint64_t damaged_files = 0;
  // Since bellhop's start.
  uint64_t appended = 0, forwarded = 0;
  uint64_t discarded = 0;  // of the forwarded ones: they reached no queue
  std::array<uint64_t, set_aside_names.size()> set_aside_for{};

  bool is_always = false;  // `spool.when: always`
  bool is_nearly_full = false;
  bool knows_broker = false;  // well enough to serve a client without it
  std::string trouble;        // why the disk takes nothing now; or empty
};

}  // namespace bellhop
