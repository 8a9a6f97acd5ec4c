// BELLHOP_DEV_ASSERT(condition, "what must hold"): BELLHOP_ASSERT in development builds, and nothing in a
// build with NDEBUG. It is for an invariant whose breach need not end a process that serves users, or whose
// check is too slow for one. As with BELLHOP_ASSERT, nothing that a peer sends may trigger it.
#pragma once

#include "daemon/log/assert.h"

namespace bellhop {

#ifdef NDEBUG
inline constexpr bool is_development_build = false;
#else
inline constexpr bool is_development_build = true;
#endif

}  // namespace bellhop

// A release build compiles the condition, and does not evaluate it.
#define BELLHOP_DEV_ASSERT(condition, what) \
  (::bellhop::is_development_build ? BELLHOP_ASSERT(condition, what) : static_cast<void>(0))
