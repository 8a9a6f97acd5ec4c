// Writes the message that goes to a run's next step, or to its caller (docs/wire-format.md, "Hop"). A
// client's publish to bellhop.next, a reply and an ack all end here. Pure.
#pragma once

#include "daemon/pipeline/resend.h"

namespace bellhop {

struct StepResult {
  const ParsedHeader& header;           // the worker's; after an ack, the input's
  const ParsedHeader& input;            // `header` again if bellhop has not loaded the input's
  const proto::ContentHeader* address;  // has the reply_to and correlation_id that count; null: `header` has
  BodyFrom body_from;
  Bytes body;
  const std::optional<Claim>& claim;  // in place of the body
  bool is_amqp10_claim;
};

// Moves the destination out of `next`, and adds to its fields. That of a finished run must be its caller.
Republish hop_of(const StepResult& result, NextStop& next, const config::ClaimCheck& rule,
                 std::string_view broker_user, int64_t now_ms);

}  // namespace bellhop
