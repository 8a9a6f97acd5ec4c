// A spooled publish as it goes to the broker: marked with when it was accepted, because it may be there
// twice, and with an expiration that is shorter by the time it has waited.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "daemon/spool/backlog.h"
#include "proto/bytes.h"

namespace bellhop {

inline constexpr std::string_view spooled_header = "x-bellhop-spooled";

// It must not be discarded as unroutable: it is mandatory, or on its way to the current step of its slip.
// Older versions spooled a slip's start without `mandatory`.
bool needs_queue(const SpooledPublish& publish);

// Appends its frames. `is_mandatory`: also if it was not published so. False, with nothing appended: its
// content header does not fit into a frame of the broker's, even without the mark.
bool put_forwarded(Buffer& out, uint16_t channel, const WaitingPublish& waiting, size_t frame_bytes_max,
                   bool is_mandatory = false);

}  // namespace bellhop
