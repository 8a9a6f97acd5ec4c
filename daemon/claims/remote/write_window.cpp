#include "daemon/claims/remote/write_window.h"

#include <algorithm>

namespace bellhop {

namespace {
constexpr uint64_t recent_success_ms = 1000, write_pause_ms = 100;
// The limit ends this long after the last refusal, so that a write that hangs cannot keep the only place.
constexpr uint64_t write_limit_ms = 3000;
constexpr size_t stray_refusals_max = 3;
}  // namespace

void WriteWindow::note_success(uint64_t now_ms) {
  succeeded_at_ms_ = now_ms;
  places_++;
  if (debt_ != 0) debt_--;
}

bool WriteWindow::note_refusal(uint64_t began_ms, uint64_t now_ms, size_t running) {
  if (!succeeded_at_ms_ || *succeeded_at_ms_ + recent_success_ms < began_ms) {
    limits_until_ms_ = 0;
    return false;
  }
  if (now_ms >= limits_until_ms_) {
    if (++debt_ <= stray_refusals_max) return true;
    debt_ = 0;
    places_ = running;
  }
  limits_until_ms_ = now_ms + write_limit_ms;
  if (places_ < 2) paused_until_ms_ = now_ms + write_pause_ms;
  places_ = std::max<size_t>(places_, 2) - 1;
  return true;
}

size_t WriteWindow::writes_max(uint64_t now_ms) const {
  if (now_ms >= limits_until_ms_) return SIZE_MAX;
  return now_ms < paused_until_ms_ ? 0 : places_;
}

}  // namespace bellhop
