#include "daemon/spool/forward/exchange_checks.h"

#include <utility>

#include "daemon/broker/exchange_type.h"
#include "proto/method.h"

namespace bellhop {

const ExchangeChecks::Answer& ExchangeChecks::look(const std::string& exchange, uint64_t now_ms) {
  const auto [found, is_new] = answers_.try_emplace(exchange);
  Answer& answer = found->second;
  if (exchange.empty())
    answer.kind = Answer::Kind::there;  // the default exchange always is
  else if (is_new || (answer.kind == Answer::Kind::refused && now_ms >= answer.asked_ms + again_after_ms &&
                      channel_.is_idle()))
    ask(exchange, now_ms);
  return answer;
}

// A refusal stays the answer until another one comes.
void ExchangeChecks::ask(const std::string& exchange, uint64_t now_ms) {
  answers_[exchange].asked_ms = now_ms;
  PrivateChannel::Item question;
  question.asks = true;
  put_passive_declaration(question.frames, channel_.id(), exchange_named(exchange));
  question.done = [this, exchange](const PrivateChannel::Outcome& outcome) {
    // A user may be allowed to publish and not to ask. Then the publish decides.
    if (outcome.code == proto::reply::not_found)
      note_missing(exchange, outcome, now_ms_);
    else
      answers_[exchange] = {Answer::Kind::there, {}};
  };
  channel_.post(std::move(question));
}

void ExchangeChecks::with_type(const std::string& exchange, std::function<void(const std::string&)> answer) {
  if (exchange == "amq.headers" || exchange == "amq.match") return answer("headers");
  if (exchange.empty() || exchange.starts_with("amq.")) return answer({});  // the broker's own keep nothing
  if (const auto known = types_.find(exchange); known != types_.end()) return answer(known->second);
  auto& awaited = type_awaited_[exchange];
  awaited.push_back(std::move(answer));
  if (awaited.size() > 1) return;
  PrivateChannel::Item question;
  question.asks = true;
  put_declaration(question.frames, channel_.id(), question_of_exchange_type(exchange));
  question.done = [this, exchange](const PrivateChannel::Outcome& outcome) {
    const std::string& type = types_[exchange] = type_in_refusal(outcome.text);
    const auto waiting = type_awaited_.extract(exchange);
    for (const auto& each : waiting.mapped()) each(type);
  };
  channel_.post(std::move(question));
}

void ExchangeChecks::note_missing(const std::string& exchange, const PrivateChannel::Outcome& outcome,
                                  uint64_t now_ms) {
  Answer& answer = answers_[exchange];
  answer.kind = Answer::Kind::refused;
  answer.asked_ms = answer.answered_ms = now_ms;
  answer.why = std::to_string(outcome.code) + " " + outcome.text;
}

}  // namespace bellhop
