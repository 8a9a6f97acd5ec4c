// A *resend* is a worker's own retry: its input, published once more (docs/wire-format.md, "Resend"). Pure.
#pragma once

#include "daemon/pipeline/retry.h"

namespace bellhop {

// What the worker has published.
struct ResentMessage {
  Destination to;
  Buffer header = {}, body = {};    // without a header, the input's stands for it
  std::optional<Claim> claim = {};  // in place of the body
};

enum class BodyFrom : uint8_t { worker, input };

// Adds what the worker has lost of its input. `is_amqp10`: the input's session speaks AMQP 1.0.
Republish resend_of(const Attempt& input, const ResentMessage& resent, BodyFrom body, bool is_amqp10,
                    std::string_view broker_user);

}  // namespace bellhop
