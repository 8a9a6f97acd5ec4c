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

  uint16_t channel = 0;  // these three: of its input
  uint64_t generation = 0, tag = 0;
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

// Takes a resend to its input's session. Any thread.
using ResendInbox = std::function<void(std::shared_ptr<Resend>)>;

// A resend that is arriving. It goes to its input when this ends, whole or not.
class ArrivingResend {
 public:
  ArrivingResend(std::shared_ptr<const ResendInbox> inbox, std::string of_pipeline)
      : pipeline(std::move(of_pipeline)), inbox_(std::move(inbox)) {}
  ~ArrivingResend() { (*inbox_)(std::move(resend)); }
  ArrivingResend(const ArrivingResend&) = delete;
  ArrivingResend& operator=(const ArrivingResend&) = delete;

  // Asks the input's session whether that is the input's body. `answer` is called once, on any thread.
  void compare(Expected body, std::function<void(bool is_same)> answer) const {
    auto question = std::make_shared<Resend>();
    std::tie(question->channel, question->generation, question->tag) =
        std::tie(resend->channel, resend->generation, resend->tag);
    question->compared = std::move(body);
    question->answer = std::move(answer);
    (*inbox_)(std::move(question));
  }

  std::shared_ptr<Resend> resend = std::make_shared<Resend>();
  const std::string pipeline;
  bool needs_inputs_body = false;  // with another one it is a new message; false once that is known

 private:
  const std::shared_ptr<const ResendInbox> inbox_;
};

// Appends the whole publish, with what the worker lost of its input. `withheld_body`: the input's, if the
// worker never saw it. `is_view`: the input's session speaks AMQP 1.0. For the last, see
// carried_expiration.h. False: the header is malformed or too
// large.
bool put_resend(Buffer& out, const RepublishOn& on, const Attempt& attempt, const Resend& resend,
                const Bytes* withheld_body, bool is_view, bool carries_expiration);

}  // namespace bellhop
