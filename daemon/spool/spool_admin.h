// What `bellhop spool` sees of the spool, and how it names messages.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace bellhop {

// One message without its body.
struct SpoolEntry {
  uint64_t id = 0;  // grows with the order in which they came
  std::string vhost, exchange, routing_key, message_id;
  uint64_t body_bytes = 0;
  uint64_t accepted_ms = 0;  // when it was taken, in Unix time
  uint64_t age_ms = 0;       // what it has waited, whatever the clock has done since
  bool is_set_aside = false;
  std::string reason;  // why it was set aside
};

// Which messages. What is left out does not matter.
struct SpoolSelection {
  std::optional<uint64_t> id;
  std::optional<std::string> vhost;
  std::optional<bool> is_set_aside;
};

}  // namespace bellhop
