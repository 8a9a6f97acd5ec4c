#include "daemon/cli/doctor/try_fallback.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/inline_fallback.h"
#include "config/units.h"
#include "daemon/broker/confirmed_publisher.h"
#include "daemon/broker/reply_texts.h"
#include "daemon/cli/check_notes.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {

// The size at the broker, or 0 if the rule never falls back.
uint64_t fallback_bytes_max(const config::Config& config, const config::ClaimCheck& rule) {
  const uint64_t bytes = std::min(rule.inline_fallback_bytes, config.limits.message_bytes);
  if (!config::falls_back(config, rule, bytes)) return 0;
  return bytes + (rule.inline_always ? std::size(proto::claim_inline_prefix) : 0);
}

// No queue has an empty name, and the default exchange can have neither bindings nor an alternate exchange.
Outcome publish_to_no_queue(ConfirmedPublisher& publisher, uint32_t bytes) {
  Buffer header{0, 60, 0, 0, 0, 0, 0, 0};  // class, weight, and the upper half of the size
  put_u32(header, bytes);
  header.resize(header.size() + 2);  // no properties
  const Buffer body(bytes);
  const auto outcomes = publisher.publish({{"", "", header, body}});
  return outcomes ? outcomes.value().front() : Outcome{Outcome::Fate::unknown, outcomes.error()};
}

}  // namespace

void warn_of_unused_fallback(const config::Config& config, Findings& findings) {
  for (const ConfigNote& note : unused_fallback_notes(config)) findings.warn("fallback", note.text, note.fix);
}

void try_fallback(const config::Config& config, BrokerClient& connection, Findings& findings) {
  constexpr const char* check = "fallback";
  uint64_t largest = fallback_bytes_max(config, config.claim_check);
  for (const config::Route& route : config.routes)
    largest = std::max(largest, fallback_bytes_max(config, route.claim_check));
  if (largest == 0) return;
  const std::string& node = connection.url().shown;
  connection.while_blocked([] { return false; });
  ConfirmedPublisher publisher(connection);
  // A refusal names the limit, so a huge setting need not cost the broker a huge message. These are the
  // defaults of RabbitMQ 4 and 3, and the most that it allows.
  for (const uint64_t usual_limit_mib : {16U, 128U, 512U}) {
    const uint64_t bytes = std::min(largest, (usual_limit_mib << 20) + 1);
    const Outcome outcome = publish_to_no_queue(publisher, static_cast<uint32_t>(bytes));
    const std::string_view why = outcome.why;  // the code comes first
    if (const auto limit = parse_size_limit(why.substr(why.find(' ') + 1)))
      return findings.fail(
          check,
          fmt::format("{} takes bodies up to {}, but inline_fallback sends up to {}: while a store is down, "
                      "the broker would close the publisher's channel",
                      node, config::show_bytes(*limit), config::show_bytes(largest)),
          "lower claim_check.inline_fallback, also in routes, or raise max_message_size at the broker");
    // RabbitMQ checks the size before the permission.
    if (outcome.fate != Outcome::Fate::returned && outcome.code != proto::reply::access_refused)
      return findings.skip(check, fmt::format("inline_fallback cannot be tried at {}: {}", node, why));
    if (bytes == largest)
      return findings.ok(check,
                         fmt::format("{} takes the {} of inline_fallback", node, config::show_bytes(bytes)));
  }
  findings.skip(check, "inline_fallback is not tried above 512MiB");
}

}  // namespace bellhop
