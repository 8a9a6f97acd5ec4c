// The header Prefer (RFC 7240, section 2). A request may have several, each with a list of preferences. A
// preference's name is compared in any case, and may be followed by a value and parameters.
#pragma once

#include <span>
#include <string_view>

#include "proto/http_message.h"

namespace bellhop {

bool has_preference(std::span<const proto::HttpHeader> headers, std::string_view name);

}  // namespace bellhop
