#include "daemon/proxy/republish/broker_exchanges.h"

#include <algorithm>

#include "daemon/broker/exchange_type.h"
#include "daemon/broker/private_channel.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/claims/stored_claim.h"
#include "daemon/log/trouble.h"
#include "daemon/proxy/context/session_state.h"
#include "daemon/spool/broker_memory.h"
#include "proto/method.h"
#include "proto/questions.h"
#include "proto/reply_codes.h"

namespace bellhop {

namespace {

bool has(const std::vector<std::string>& pipelines, const std::string& name) {
  return std::ranges::contains(pipelines, name);
}

}  // namespace

bool BrokerExchanges::know(const std::string& pipeline) {
  if (private_channel_ == nullptr || has(known_, pipeline)) return true;
  ask(pipeline);
  return has(known_, pipeline);
}

bool BrokerExchanges::ask_all() {
  if (private_channel_ == nullptr || know_all()) return true;
  for (const config::Pipeline& each : state_.config().pipelines) ask(each.name);
  return know_all();
}

bool BrokerExchanges::look_at_all() const {
  const std::vector<config::Pipeline>& pipelines = state_.config().pipelines;
  if (!std::all_of(pipelines.begin(), pipelines.end(),
                   [this](const config::Pipeline& each) { return has(known_, each.name); }))
    return false;
  all_known_of_ = state_.snapshot->generation;
  return true;
}

void BrokerExchanges::ask(const std::string& pipeline) {
  if (has(known_, pipeline) || has(asked_, pipeline)) return;
  if (state_.config().broker.is_topology_external) return learn(pipeline, "");
  asked_.push_back(pipeline);
  PrivateChannel::Item question;
  question.asks = true;
  put_passive_declaration(question.frames, private_channel_->id(), exchange_named(pipeline));
  question.done = [this, pipeline](const PrivateChannel::Outcome& outcome) {
    if (outcome.code == proto::reply::access_refused) return ask_by_publish(pipeline);
    learn(pipeline, outcome.code == proto::reply::not_found ? "the broker has no exchange of that name" : "");
  };
  private_channel_->post(std::move(question));
}

// A passive declaration needs a permission: some on the exchange from RabbitMQ 4.3.1 on, `configure` in 4.2.6
// and 4.3.0. So its refusal does not say whether a message could go there.
void BrokerExchanges::ask_by_publish(const std::string& pipeline) {
  PrivateChannel::Item question;
  proto::put_refused_publish(question.frames, private_channel_->id(), pipeline);
  question.done = [this, pipeline](const PrivateChannel::Outcome& outcome) {
    const bool is_forbidden =
        outcome.code == proto::reply::access_refused && !says_no_access_to(outcome.text, "topic");
    // The standby remembers only what passive declarations find.
    if (state_.shared.spool != nullptr)
      state_.shared.spool->broker_memory().note_exchange(
          state_.vhost, pipeline, is_forbidden || outcome.code == proto::reply::not_found);
    learn(pipeline, is_forbidden ? "the user may not publish to an exchange of that name"
                    : outcome.code == proto::reply::not_found ? "the broker has no exchange of that name"
                                                              : "");
  };
  private_channel_->post_first(std::move(question));
}

// `why_missing` is empty if the pipeline has its exchange.
void BrokerExchanges::learn(const std::string& pipeline, const std::string& why_missing) {
  std::erase(asked_, pipeline);
  known_.push_back(pipeline);
  std::erase(missing_, pipeline);
  if (!why_missing.empty()) {
    missing_.push_back(pipeline);
    tell_trouble(
        "pipeline without an exchange", pipeline,
        why_missing +
            ": bellhop sends messages to the pipeline's queues "
            "by the default exchange; with declare: true bellhop declares the exchange and the queues",
        state_.who({{"pipeline", pipeline}}), spdlog::level::info);
  }
  if (const auto waiting = awaiting_pipeline_.extract(pipeline)) {
    for (const auto& each : waiting.mapped()) each();
  }
}

void BrokerExchanges::forget(const std::string& pipeline) {
  doubt(pipeline);
  std::erase(missing_, pipeline);
}

void BrokerExchanges::doubt(const std::string& pipeline) {
  all_known_of_ = 0;
  std::erase(known_, pipeline);
}

std::optional<BrokerExchanges::Keeps> BrokerExchanges::what_it_keeps(const std::string& exchange) const {
  if (keeps_nothing(exchange)) return Keeps::nothing;
  if (state_.config().broker.is_topology_external && state_.snapshot->routing->pipeline(exchange) != nullptr)
    return Keeps::nothing;
  if (auto found = keeps_.find(exchange); found != keeps_.end()) return found->second;
  if (private_channel_ == nullptr) return Keeps::unknown;
  return {};
}

std::optional<BrokerExchanges::Keeps> BrokerExchanges::ask_what_it_keeps(
    const std::string& exchange, std::function<void(Keeps keeps)> answer) {
  if (const auto known = what_it_keeps(exchange)) return known;
  auto& awaited = awaited_[exchange];
  awaited.push_back(std::move(answer));
  if (awaited.size() > 1) return {};
  PrivateChannel::Item question;
  question.asks = true;
  put_declaration(question.frames, private_channel_->id(), question_of_exchange_type(exchange));
  question.done = [this, exchange](const PrivateChannel::Outcome& outcome) {
    const std::string type = type_in_refusal(outcome.text);
    Keeps keeps = is_plain_direct(outcome.text) ? Keeps::nothing : Keeps::unknown;
    if (is_keeping_type(type)) {
      keeps = Keeps::messages;
      tell_trouble("exchange that keeps messages", exchange,
                   "the exchange keeps messages and also returns them: bellhop counts a hop that it returns "
                   "as sent, and a start too",
                   state_.who({{"exchange", exchange}, {"type", type}}), spdlog::level::info);
    } else if (outcome.code == proto::reply::access_refused) {
      tell_trouble(
          "exchange of unknown type", exchange,
          "bellhop cannot find out the exchange's type and refuses every hop and start that it returns, even "
          "one that the exchange keeps: grant bellhop's user the permission to configure the "
          "exchange",
          state_.who({{"exchange", exchange}}));
    }
    keeps_[exchange] = keeps;
    const auto waiting = awaited_.extract(exchange);
    for (const auto& each : waiting.mapped()) each(keeps);
  };
  private_channel_->post(std::move(question));
  return {};
}

}  // namespace bellhop
