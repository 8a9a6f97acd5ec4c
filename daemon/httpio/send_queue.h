// What the kernel knows about the bytes that a TCP socket has taken. It takes megabytes at once, so on a thin
// link a successful write says nothing about progress.
#pragma once

#include <cstdint>

namespace bellhop {

// All zero if the kernel does not tell.
struct SendQueue {
  uint64_t unacknowledged_bytes = 0;  // sent or not
  uint32_t round_trip_us = 0;         // smoothed
  uint32_t round_trip_us_min = 0;
  // While packets are under way, the time since the other side's last acknowledgement. A side that only has
  // no room is sent no packets.
  uint32_t unanswered_ms = 0;
};

SendQueue send_queue_of(int fd);
// Makes the socket's close discard its unacknowledged bytes. Otherwise the kernel goes on sending them.
void discard_send_queue_at_close(int fd);

}  // namespace bellhop
