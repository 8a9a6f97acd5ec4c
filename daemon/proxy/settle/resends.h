// Resends: a worker's own retries (docs/internals/decisions.md, "A resend takes the run over"). The publish
// may come on any connection. That session collects or stores its body, and the input's session sends it.
//
//   its session:   begin ─► release ─────────────┐                ┌─► confirm or nack
//   the input's:   expect ─► (settlement waits) ─┴─► retries.h ───┘
//
// One thread (the session's). A Resend belongs to one thread at a time.
#pragma once

#include <list>
#include <map>
#include <memory>
#include "daemon/pipeline/resend.h"
#include "daemon/proxy/settle/retries.h"

namespace bellhop {

class Resends {
 public:
  // What the worker said of one delivery.
  enum class Said : uint8_t { ack, requeue, reject };
  struct Due {
    Channel* channel;
    uint64_t tag;
    Said said;
  };

  Resends(const SessionState& state, SessionHost& host, SessionMemory& memory, Channels& channels,
          PublishTracker& tracker, Retries& retries, std::shared_ptr<Executor> executor);

  // A resend's turn in its channel's order. Takes what it needs out of the job.
  void release(Channel& channel, PublishJob& job);

  // The input has arrived, and its worker sees this address.
  void expect(const Channel& channel, const Input& input, const Attempt& attempt, Bytes header_payload) const;
  // True: a resend is arriving or may come, so the settlement waits and the tag is taken.
  bool defers(Channel& channel, const Input& input, Said said);
  // A settlement that has waited in vain. Its tag is the client's again.
  std::optional<Due> take_due();
  bool is_idle() const { return deferred_.empty() && unanswered_.empty(); }

 private:
  struct Deferred {
    ChannelTag input;
    Said said;
    Pending pending;
    bool is_overdue = false;
  };

  void take(const std::shared_ptr<Resend>& resend);

  const SessionState& state_;
  SessionHost& host_;
  SessionMemory& memory_;
  Channels& channels_;
  PublishTracker& tracker_;
  Retries& retries_;
  const std::shared_ptr<Executor> executor_;
  const std::shared_ptr<const ResendInbox> inbox_;
  std::multimap<uint64_t, Deferred> deferred_;    // by when they are due
  std::list<std::shared_ptr<Reply>> unanswered_;  // resends that came on this connection
};

}  // namespace bellhop
