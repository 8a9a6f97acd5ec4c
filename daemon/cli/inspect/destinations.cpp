#include "daemon/cli/inspect/destinations.h"

#include <fmt/format.h>

#include "daemon/cli/inspect/words.h"
#include "proto/reply_codes.h"

namespace bellhop {

const std::string& Destinations::problem_of(bool is_queue, const std::string& name) {
  const auto known = problems_.find({is_queue, name});
  if (known != problems_.end()) return known->second;
  std::string& problem = problems_[{is_queue, name}];
  const auto answer = connection_.declare_passive(is_queue ? queue_named(name) : exchange_named(name));
  if (answer.kind == BrokerClient::Answer::Kind::lost) {
    is_lost_ = true;
    problem = answer.text;
  }
  // Who may not look may send all the same: the broker says so then.
  if (answer.code == proto::reply::not_found)
    problem = fmt::format("{} '{}' is not there", is_queue ? "queue" : "exchange", printable(name));
  return problem;
}

Result<void> Destinations::settle(Destination& to) {
  if (!to.exchange.empty()) {
    const std::string& problem = problem_of(false, to.exchange);
    if (problem.empty()) return {};
    if (to.pipeline.empty()) return Error{problem};
    to = with_exchange(to, {to.pipeline});
  }
  if (const auto refused = problems_.find({false, ""}); refused != problems_.end())
    return Error{refused->second};
  return find_queue(to.routing_key);
}

Result<void> Destinations::find_queue(const std::string& name) {
  if (const std::string& problem = problem_of(true, name); !problem.empty()) return Error{problem};
  return {};
}

}  // namespace bellhop
