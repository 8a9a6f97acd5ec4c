// The keys of a step that describe its worker: fails_to, own_retries, routing_key and error_reply.
#pragma once

#include "config/config.h"
#include "config/reader.h"

namespace bellhop::config {

Habits read_habits(Section& step, Advance advance);
// A step's error_reply, or a pipeline's failure_reply.
void read_reply_form(const Value& value, ErrorReply& out);

}  // namespace bellhop::config
