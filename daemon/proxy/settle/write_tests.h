// WriteTests: asks the broker whether the session's login may publish to an exchange, before that login's
// resend counts. The first answer decides.
//
// 1. The default exchange and a pipeline's are tested on the publish's own channel, since the user may be
//    allowed no other. An empty message goes to no queue, and a channel.flow follows. The broker either
//    answers that, or closes the channel with the 403 that the publish would have got.
//    Declined: to ask on the second connection first. That locked out a user at its connection limit.
// 2. Any other exchange might route such a message, so it gets an invalid one on the second connection, or
//    without that on the private channel. RabbitMQ 4.3 refuses it before it looks at topic permissions.
//    If the broker ends the second connection for the user's channel limit, the default exchange is tested
//    instead, by rule 1. A login that may write there could resend to the step's queue anyway.
// 3. The answer may stand behind deliveries that the client reads only after it has written this publish.
//    Then the second connection asks too.
// 4. If that brings no answer either, the publish passes as a new message.
//
// One thread (the session's).
#pragma once

#include <string>
#include <vector>

#include "daemon/broker/private_channel.h"
#include "daemon/proxy/channel/broker_writer.h"
#include "daemon/proxy/session_part.h"

namespace bellhop {

class WriteTests : SessionPart {
 public:
  // `private_channel` is null where the broker allows one channel only.
  WriteTests(const SessionPart& session, BrokerWriter& to_broker, PrivateChannel* private_channel)
      : SessionPart(session), to_broker_(to_broker), private_channel_(private_channel) {}

  // Takes the next step of the arriving publish's WriteTest. True: it has its answer.
  bool advance(Channel& channel);
  // A refusal is not remembered, since the permission may be granted later.
  bool has_passed(std::string_view exchange) const;

 private:
  SecondConnection* second_connection();
  void ask(Channel& channel);
  PrivateChannel::Item question(const PublishAssembly& in) const;
  void give_up(const Channel& channel, const std::string& why);

  BrokerWriter& to_broker_;
  PrivateChannel* const private_channel_;
  std::vector<std::string> passed_;  // exchanges, the oldest first
};

}  // namespace bellhop
