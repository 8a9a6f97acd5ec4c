// The headers in which Spring, MassTransit, NServiceBus and Watermill say why a message failed. Pure.
#pragma once

#include <string>
#include <string_view>

#include "proto/bytes.h"

namespace bellhop {

// The exception's message, in UTF-8. Empty: no such header has one.
std::string_view framework_error_message(Bytes header_fields);
// The same as "TYPE: MESSAGE" where a header has the type, and with Spring's trace below it.
std::string framework_exception(Bytes header_fields);

}  // namespace bellhop
