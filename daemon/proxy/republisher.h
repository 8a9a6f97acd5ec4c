// Republisher: replaces a delivery by another message without losing either. It publishes the message on the
// private channel, waits for the broker's confirm, and only then acknowledges the delivery, the *input*. Hops
// and parks are such transactions. Parks, copies and bellhop's own hops take the session's SecondConnection
// instead, where it has one. One thread (the session's).
//
//   begun ─► checking_input ─► copying_payload ─► publishing ─► judging_return or securing ─► ended
//
// Any of the middle steps may be skipped. checking_input: the broker has cancelled the input's consumer.
// judging_return: the message came back, but some exchanges keep what they return. securing: the message is
// confirmed, and the caller makes sure that its queue stays.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "daemon/base/weak_list.h"
#include "daemon/broker/private_channel.h"
#include "daemon/pipeline/next_stop.h"
#include "daemon/proxy/broker_exchanges.h"
#include "daemon/proxy/channel/channels.h"
#include "daemon/proxy/context/session_host.h"
#include "daemon/proxy/context/wait_account.h"
#include "daemon/proxy/failed_payloads.h"
#include "daemon/proxy/proxy_acks.h"

namespace bellhop {

class Republisher {
 public:
  using Secured = std::function<void(const PrivateChannel::Outcome& outcome)>;
  struct Message {
    Destination to;
    std::string message_id;
    Buffer frames;                // a mandatory publish to `to`, header and body, on the private channel
    bool declares_queue = false;  // the routing key names a queue, which is declared if it is missing
    bool is_copy = false;  // of a failed delivery. It may have no id, and look like others that are in flight
    bool is_own = false;   // a hop that bellhop makes for a worker
    // If set, it is called at the broker's confirm, and what it passes to its argument is the outcome.
    std::function<void(Secured)> secure = {};
    // If set, it is called at most once, perhaps before begin() returns: a broker alarm holds the message up.
    std::function<void()> blocked = {};
    bool rejects_input = false;                  // after the confirm, in place of the acknowledgement
    Whereabouts where = Whereabouts::next_step;  // is the input's run then; a park's is kept
    // It counts as confirmed if the caller has gone, and without `rescue` if it is not taken.
    bool is_for_caller = false;
    // Keeps a result that its caller's queue or the broker has not taken, for this reason. What it passes to
    // its last argument is the outcome.
    std::function<void(std::string reason, Secured)> rescue = {};
    std::string_view unsendable = {};  // a literal. Not empty: `rescue` gets it for this reason, unsent
    // Why the input's step has failed for good, for its caller. A park has that in its header.
    std::string failure = {};
  };
  struct Outcome : PrivateChannel::Outcome {
    Destination to = {};           // where it was sent: the step's queue, if the pipeline has no exchange
    bool no_queue_has_it = false;  // for certain, so a payload that was stored for it may be removed
    bool is_confirmed() const { return kind == Kind::acked; }
  };
  // `channel` is null if it has ended meanwhile.
  using Done = std::function<void(Channel* channel, const Outcome& outcome)>;

  // The record of whatever replaces an input, until the broker's answer. A caller may derive its own from it.
  // `done` and the message's callbacks may then point to it, but must not own it.
  struct Replacement {
    enum class Step : uint8_t {
      begun,
      checking_input,
      copying_payload,
      publishing,
      judging_return,
      securing,
      ended
    };
    void move_to(Step next);

    std::optional<Message> message;
    Done done;
    // The republisher sets the rest.
    Step step = Step::begun;
    ChannelTag replaced;
    uint64_t began_ms = 0;
    bool input_was_clients = false;
    bool must_redirect = false;  // the broker was still to say whether the pipeline has an exchange
    Pending pending;
  };
  using Handle = std::shared_ptr<Replacement>;

  // `private_channel` is null where the broker allows one channel only.
  Republisher(const SessionState& state, SessionHost& host, Channels& channels,
              PrivateChannel* private_channel, BrokerExchanges& exchanges, ProxyAcks& proxy_acks,
              FailedPayloads& failed_payloads)
      : state_(state),
        host_(host),
        channels_(channels),
        private_channel_(private_channel),
        exchanges_(exchanges),
        proxy_acks_(proxy_acks),
        failed_payloads_(failed_payloads) {}

  bool is_available() const { return private_channel_ != nullptr; }
  // `input_tag` (0: none) is bellhop's until the outcome, and the channel's close waits for it. After a
  // failure the tag has its former owner again. Without a message the input is only acknowledged, perhaps
  // before this returns. `done` is called once, after the input is settled; never if the session ends first.
  // Precondition: is_available().
  void begin(Channel& channel, uint64_t input_tag, const Handle& record);
  void begin(Channel& channel, uint64_t input_tag, Message message, Done done);

  // Under `result: reply`, tells the caller of the input, whose header this is, that its step has failed for
  // good. Calls `then` once that has succeeded or failed, or at once if nobody waits. `caller` replaces the
  // header's reply_to.
  void notify_caller(const ChannelTag& input, Bytes header_payload, std::string_view reason,
                     std::function<void()> then, std::optional<Destination> caller = {});
  // A queue keeps nacking. RabbitMQ 3.10 never tells a channel that a quorum queue's limit was removed, so
  // the next copy gets a new channel. Precondition: is_available().
  void renew_channel();
  // The client's own hops. Retries and Undeliverable account for the other messages.
  void add_waits(WaitAccount& account);

 private:
  void add_notice(Channel& channel, uint64_t input_tag, Message& message);
  void check_input(const Handle& record, const std::string& queue);
  void publish(const Handle& record);
  void post(const Handle& record);
  void redirect(Replacement& record, PrivateChannel::Item& item) const;
  bool drops_reply(const Handle& handle, const PrivateChannel::Outcome& answer);
  void on_answer(const Handle& record, const PrivateChannel::Outcome& answer);
  void end(Replacement& record, const PrivateChannel::Outcome& answer, bool no_queue_has_it = false);

  const SessionState& state_;
  SessionHost& host_;
  Channels& channels_;
  PrivateChannel* const private_channel_;
  BrokerExchanges& exchanges_;
  ProxyAcks& proxy_acks_;
  FailedPayloads& failed_payloads_;
  WeakList<Replacement> client_hops_;
};

}  // namespace bellhop
