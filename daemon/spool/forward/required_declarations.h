// RequiredDeclarations: the forwarder's side of BrokerMemory::require(), for one connection. Its thread.
//
// 1. It repeats all of them before the first message, when more are required, and when the sender finds a
//    queue or an exchange gone.
// 2. It repeats a queue with `x-expires` three times within that time: publishes do not keep it alive.
// 3. It makes the declarations that BrokerMemory owes, once, and before the next message.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "daemon/spool/backlog.h"
#include "daemon/spool/broker_memory.h"
#include "daemon/spool/redeclare.h"

namespace bellhop {

class RequiredDeclarations {
 public:
  static constexpr uint16_t channel = 4;  // of a connection's first LaneSender

  // All outlive it.
  RequiredDeclarations(BrokerMemory& memory, const Backlog& lane, SkippedDeclarations& skipped,
                       uint16_t channel_id, Outbox& out)
      : memory_(memory), lane_(lane), channel_(channel_id, out), redeclarer_(channel_, skipped, lane.vhost) {}
  ~RequiredDeclarations();
  RequiredDeclarations(const RequiredDeclarations&) = delete;
  RequiredDeclarations& operator=(const RequiredDeclarations&) = delete;

  // Ask after a message is read and before it is sent. False: the broker has yet to answer some.
  bool are_declared();
  // The next are_declared() repeats them.
  void repeat() { is_due_ = true; }
  // Call it several times a second while messages wait.
  void renew_expiring(uint64_t now_ms);
  // For `spool.when: always`. A broker that has stayed since this connection began has what the sessions have
  // declared since, so those are repeated only when something is found gone.
  void trust_sessions(bool trusts) { trusts_sessions_ = trusts; }
  // They take more than half of their room.
  bool is_crowded() const { return all_.all().size() > DeclarationList::count_max / 2; }
  // Lets them go, unless a message may need them.
  void release();
  // Call it in each turn, before any message is sent.
  void make_owed();
  bool is_idle() const { return channel_.is_idle(); }
  bool is_making_owed() const { return making_.has_value(); }

  // They have the queue that `publish` names, or its exchange has a binding and some binding may match it.
  // If it comes back, repeating them may help.
  bool has_way_for(const SpooledPublish& publish) const;
  bool has_exchange(const std::string& exchange) const { return exchanges_.contains(exchange); }
  // The broker refuses a binding that messages to `exchange` may need.
  bool lacks_binding(const std::string& exchange) const;

  uint16_t channel_id() const { return channel_.id(); }
  // False: the broker broke the protocol.
  bool on_frame(const proto::Frame& frame) { return channel_.on_frame(frame); }
  // As Redeclarer's.
  void on_hard_error(const std::string& reason) { redeclarer_.on_hard_error(reason); }

 private:
  void load();

  BrokerMemory& memory_;
  const Backlog& lane_;
  PrivateChannel channel_;
  Redeclarer redeclarer_;
  uint64_t version_ = 0;
  bool is_due_ = false, trusts_sessions_ = false;
  std::optional<DeclarationList> making_;  // owed ones that the broker has yet to answer

  // As of version_.
  DeclarationList all_;
  std::set<std::string> queues_, exchanges_, bound_exchanges_, expiring_queues_;
  std::set<std::vector<std::string>> patterns_;  // of all bindings: an alternate exchange keeps the key
  uint64_t renew_every_ms_ = 0;
  uint64_t renew_at_ms_ = 0;  // 0: it counts from when the broker has answered
};

}  // namespace bellhop
