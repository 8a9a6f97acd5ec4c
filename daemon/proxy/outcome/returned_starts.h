// ReturnedStarts: what a return means for a slip's start that only bellhop made mandatory. The client gets no
// return that it did not ask for. If the exchange keeps what it returns, the start counts as sent. Otherwise:
//
//   with confirms     a nack in the place of the broker's ack
//   without confirms  the channel's close (312)
//   in a transaction  that close in the place of tx.commit-ok
//
// A client that has closed its connection hears nothing any more: log and metrics alone tell.
// One thread (the session's).
#pragma once

#include <memory>

#include "daemon/proxy/channel/session_part.h"
#include "daemon/proxy/closing/closing.h"
#include "daemon/proxy/outcome/publish_tracker.h"
#include "daemon/proxy/republish/broker_exchanges.h"

namespace bellhop {

class ReturnedStarts : SessionPart {
 public:
  ReturnedStarts(const SessionPart& session, ClientWriter& to_client, PublishTracker& tracker,
                 BrokerExchanges& exchanges, Closing& closing)
      : SessionPart(session),
        to_client_(to_client),
        tracker_(tracker),
        exchanges_(exchanges),
        closing_(closing) {}

  // Method and content header of a return are in `channel.out`. True: it is not for the client, and its body
  // is to be dropped. Else `channel.out.match` is the publish that it belongs to, if that is remembered.
  bool take(Channel& channel);
  // The broker's channel.close. It may be over a start whose pipeline has lost its exchange.
  void on_broker_close(const proto::Frame& frame);
  // A start found no queue, and AMQP 1.0 has said so without a return. Its nack follows.
  void on_unrouted(uint16_t channel, const proto::Return& to, std::string_view message_id,
                   std::string_view run);

 private:
  struct Start;
  void doubt_topology(const proto::Return& returned);
  void judge(Channel& channel, const std::shared_ptr<Start>& start);
  void settle(Start& start, BrokerExchanges::Keeps keeps);
  void report(const Start& start) const;
  void refuse(Channel& channel, const Start& start);

  ClientWriter& to_client_;
  PublishTracker& tracker_;
  BrokerExchanges& exchanges_;
  Closing& closing_;
};

}  // namespace bellhop
