// Resend: a worker's own retry, which is its input published once more (docs/wire-format.md, "Resend"). The
// session that it came on fills it in, and hands it to the input's.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <tuple>
#include "daemon/claims/claim_store.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/pipeline/retry.h"

namespace bellhop {

// A delivery tag or a publish's tag, in one life of a channel.
struct ChannelTag {
  uint16_t channel = 0;
  uint64_t generation = 0, tag = 0;
};

struct Resend {
  Resend() = default;
  ~Resend() {
    if (answer) answer(is_confirmed);
  }
  Resend(const Resend&) = delete;
  Resend& operator=(const Resend&) = delete;

  ChannelTag input;
  Destination to;
  Buffer header, body;                     // the worker's
  std::optional<Claim> claim;              // in place of the body
  std::string refusal = "it was cut off";  // empty: it is whole
  // Only a question: whether a body of this size and hash is its input's. `is_confirmed` is the answer.
  std::optional<Expected> compared;
  bool is_new_message = false;  // so its input stays as it is
  bool is_confirmed = false;
  std::function<void(bool is_confirmed)> answer;  // any thread
};

// Appends the whole publish, with what the worker lost of its input. `withheld_body`: the input's, if the
// worker never saw it. `is_view`: the input's session speaks AMQP 1.0. For the last, see
// carried_expiration.h. False: the header is malformed or too
// large.
bool put_resend(Buffer& out, const RepublishOn& on, const Attempt& attempt, const Resend& resend,
                const Bytes* withheld_body, bool is_view, bool carries_expiration);

}  // namespace bellhop
