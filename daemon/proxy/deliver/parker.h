// Parker: republishes a delivery that cannot be handed over to its parked queue, and bounds the memory that
// parks take. One thread (the session's).
#pragma once

#include <functional>
#include <map>
#include <string>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/republish/republisher.h"

namespace bellhop {

class Parker : SessionPart {
 public:
  // not_now: it may be tried again later. never: nothing but a change of permissions, queues or limits helps.
  enum class Outcome { parked, not_now, never };
  // `detail` is the parked queue, or else why the park has failed.
  using Done = std::function<void(Outcome outcome, const std::string& detail)>;

  Parker(const SessionPart& session, Republisher& republisher)
      : SessionPart(session), republisher_(republisher) {}

  // `done` is called once, at once if the park cannot begin. parked: the broker has confirmed the copy, and
  // the original is acknowledged. `holds_get`: the client waits for the answer to its basic.get.
  // `release_get` is called, perhaps at once, if a broker alarm holds up such a park: the get is not to wait.
  // `original` is the delivery's message, and is read only during the call.
  void park(Channel& channel, const Delivery& delivery, const WholeMessage& original, bool holds_get,
            Done done, std::function<void()> release_get);
  // Republisher::notify_caller, for a delivery that is rejected instead.
  void notify_caller(const Delivery& delivery, std::function<void()> then);

  bool is_parking() const { return parks_ != 0; }
  // Of a no_ack delivery: the broker has forgotten it, and would not requeue it.
  bool is_parking_forgotten() const { return forgotten_ != 0; }
  // A get waits for its park: what stands behind it waits too.
  bool is_parking_gets() const { return gets_ != 0; }
  // So much is on its way that the broker is not read. Its answers stand behind what it had sent before, of
  // which RabbitMQ has only so many on their way, whatever their size.
  bool is_full() const { return bytes_ >= bytes_high && parks_ >= on_their_way_max * channels_.count(); }

 private:
  static constexpr uint64_t bytes_high = uint64_t{16} << 20;
  // RabbitMQ: 200 a channel, and what the sockets hold of large ones.
  static constexpr size_t on_their_way_max = 256;

  // What an external topology lacks may be imported at any time.
  Outcome outcome_of_refusal() const {
    return state_.config().broker.is_topology_external ? Outcome::not_now : Outcome::never;
  }

  // The broker's answer arrives before any later park is sent.
  std::shared_ptr<const bool> ask_if_queue_ends(const Delivery& delivery);

  Republisher& republisher_;
  std::string asked_queue_;  // the latest, so that a backlog takes one question
  std::weak_ptr<const bool> asked_queue_ends_;
  size_t parks_ = 0, gets_ = 0, forgotten_ = 0;  // under way
  uint64_t bytes_ = 0;
  // Queues that the broker refused to take a message for, until when they are not tried again: each refusal
  // costs the private channel.
  std::map<std::string, uint64_t> refused_until_ms_;
};

}  // namespace bellhop
