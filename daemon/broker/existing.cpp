#include "daemon/broker/existing.h"

namespace bellhop {

Existing differences_of(BrokerClient& connection, const Declaration& item, const std::string& refusal) {
  using Kind = BrokerClient::Answer::Kind;
  ArgumentProbe probe(item);
  BrokerClient::Answer answer{Kind::refused, 0, refusal};
  while (answer.kind == Kind::refused && probe.on_refusal(answer.text) != nullptr && probe.advance())
    answer = connection.declare(probe.question());
  return {probe.differences(), probe.queue_type(), answer.kind == Kind::done, answer.kind == Kind::lost};
}

}  // namespace bellhop
