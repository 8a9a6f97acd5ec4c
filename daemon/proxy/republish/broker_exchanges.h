// BrokerExchanges: what this session has found out about exchanges at the broker.
//
// Whether a pipeline's exchange is there: where it is not (the AceMQ Pipelines of .NET declare none), a
// step's messages go to its queue through the default exchange (docs/wire-format.md, "Pipeline"). Asked once
// a session, and never of an external topology, which has them all.
//
// Whether an exchange that returned a hop or a start keeps messages for later: such a return says nothing,
// and what is sent again because of it comes twice. Asked at the first return, once a session.
//
// Questions travel on the private channel while nothing else of it is under way, since the broker may answer
// with the channel's close. One thread (the session's).
//
// A pipeline's exchange also counts as missing if RabbitMQ 4.3 refuses to say whether it exists, and the user
// may not publish to it. The types that keep what they return are x-recent-history, x-delayed-message and
// x-lvc. To learn an exchange's type, the user needs the configure permission on it.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/proxy/context/session_state.h"

namespace bellhop {

class PrivateChannel;

class BrokerExchanges {
 public:
  // `private_channel` is null where the broker allows one channel only: then nothing is asked.
  BrokerExchanges(const SessionState& state, PrivateChannel* private_channel)
      : state_(state), private_channel_(private_channel) {}

  // Whether it is known if the pipeline has its exchange; asks if it is not. A hop that is posted after a
  // question is sent after its answer.
  bool know(const std::string& pipeline);
  // For a hop that takes another connection. `then` is called when know() has its answer.
  // Precondition: know() has just returned false.
  void when_known(const std::string& pipeline, std::function<void()> then) {
    awaiting_pipeline_[pipeline].push_back(std::move(then));
  }
  // The same as know(), for each that is configured. ask_all() also asks.
  bool ask_all();
  bool know_all() const { return all_known_of_ == state_.snapshot->generation || look_at_all(); }
  // The names of those known to have no exchange.
  const std::vector<std::string>& missing() const { return missing_; }
  // It was not as it was known to be: the next that needs it asks again.
  void forget(const std::string& pipeline);
  // The same, but what was known counts until the answer: for publishes that are under way already.
  void doubt(const std::string& pipeline);

  // nothing: what it returns no queue has. messages: it delivers later what it returned.
  enum class Keeps { nothing, messages, unknown };
  // What the exchange keeps of what it returns, when that is known.
  std::optional<Keeps> what_it_keeps(const std::string& exchange) const;
  // The same. Else the broker is asked, and `answer` is called later.
  std::optional<Keeps> ask_what_it_keeps(const std::string& exchange,
                                         std::function<void(Keeps keeps)> answer);

 private:
  void ask(const std::string& pipeline);
  void ask_by_publish(const std::string& pipeline);
  void learn(const std::string& pipeline, const std::string& why_missing);
  bool look_at_all() const;

  const SessionState& state_;
  PrivateChannel* const private_channel_;
  std::vector<std::string> asked_, known_, missing_;  // pipelines
  // Of the configuration that is in use; said once for it.
  mutable uint64_t all_known_of_ = 0;
  std::map<std::string, std::vector<std::function<void()>>> awaiting_pipeline_;
  std::map<std::string, Keeps> keeps_;
  std::map<std::string, std::vector<std::function<void(Keeps)>>>
      awaited_;  // by exchange: one question for all
};

}  // namespace bellhop
