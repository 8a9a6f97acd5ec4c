#include "daemon/cli/shell/progress_bar.h"

#include <fmt/format.h>

#include <ostream>

namespace bellhop {

namespace {

constexpr uint64_t bar_columns = 20;
constexpr std::chrono::milliseconds redraw_pause{100};
constexpr const char* wipe_line = "\r\033[K";

}  // namespace

void ProgressBar::show(uint64_t sent_bytes, uint64_t total_bytes) {
  const auto now = Clock::now();
  const bool is_whole = sent_bytes == total_bytes;
  if (sent_bytes == drawn_bytes_ || (!is_whole && now - drawn_ < redraw_pause)) return;
  drawn_ = now;
  drawn_bytes_ = sent_bytes;
  std::string line = wipe_line;
  if (total_bytes != 0) {
    line += fmt::format("[{:<{}}] {:3}%  ", std::string(bar_columns * sent_bytes / total_bytes, '#'),
                        bar_columns, 100 * sent_bytes / total_bytes);
  }
  const double mib = static_cast<double>(sent_bytes) / (1 << 20);
  line +=
      fmt::format("{:.1f} MiB  {:.1f} MiB/s", mib, mib / std::chrono::duration<double>(now - began_).count());
  terminal_ << line << (is_whole ? "  confirming" : "") << std::flush;
}

void ProgressBar::clear() {
  if (drawn_bytes_ != 0) terminal_ << wipe_line << std::flush;
}

}  // namespace bellhop
