// put(), for a piece of a large body.
#pragma once

#include <algorithm>

#include "proto/bytes.h"

namespace bellhop {

// Above 2 KiB glibc 2.36 copies by `rep movsb`. AMD's Zen 3 runs that many times slower when source and
// target have nearly the same place in their pages (glibc bug 30994). Frames of 128 KiB are allocated whole
// pages apart, so all of a body's copies can meet that case.
inline void put_in_steps(Buffer& out, Bytes bytes) {
  constexpr size_t step_bytes = 2048;
  for (size_t at = 0; at < bytes.size(); at += step_bytes)
    put(out, bytes.subspan(at, std::min(step_bytes, bytes.size() - at)));
}

}  // namespace bellhop
