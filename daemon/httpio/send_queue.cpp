#include "daemon/httpio/send_queue.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <array>
#include <cstddef>

namespace bellhop {

SendQueue send_queue_of(int fd) {
  // The kernel's struct tcp_info, as 32-bit words. glibc's version of it ends before tcpi_min_rtt.
  constexpr size_t rtt_word = offsetof(tcp_info, tcpi_rtt) / sizeof(uint32_t), min_rtt_word = 37;
  constexpr size_t unacked_word = offsetof(tcp_info, tcpi_unacked) / sizeof(uint32_t);
  constexpr size_t last_ack_word = offsetof(tcp_info, tcpi_last_ack_recv) / sizeof(uint32_t);
  std::array<uint32_t, min_rtt_word + 1> info{};
  socklen_t info_bytes = sizeof info;
  int queued_bytes = 0;
  if (::ioctl(fd, SIOCOUTQ, &queued_bytes) != 0 || queued_bytes < 0) return {};
  SendQueue queue{static_cast<uint64_t>(queued_bytes)};
  if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, info.data(), &info_bytes) == 0 && info[min_rtt_word] != 0) {
    queue.round_trip_us = info[rtt_word];
    queue.round_trip_us_min = info[min_rtt_word];
    if (info[unacked_word] != 0) queue.unanswered_ms = info[last_ack_word];
  }
  return queue;
}

void discard_send_queue_at_close(int fd) {
  if (send_queue_of(fd).unacknowledged_bytes == 0) return;
  const linger reset{.l_onoff = 1, .l_linger = 0};
  ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

}  // namespace bellhop
