// The names of the queues and exchanges around a queue (docs/wire-format.md, "Retry" and "Undo").
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace bellhop::config {

inline constexpr std::string_view dead_letter_suffix = ".dlq";
inline constexpr std::string_view parked_suffix = ".parked";
inline constexpr std::string_view wait_prefix = "bellhop.wait.";
inline constexpr std::string_view return_prefix = "bellhop.return.";

// bellhop.wait.30s.Q: a fanout exchange and the queue behind it.
std::string wait_queue_of(std::string_view queue, uint32_t delay_ms);
// bellhop.return.Q. It is shorter than the name of any wait queue.
std::string return_exchange_of(std::string_view queue);
bool is_return_exchange_of(std::string_view exchange, std::string_view queue);
// The fanout exchange that leads to this queue alone. An external topology uses it in place of the default
// exchange, whose permission opens every queue. Empty, so the default exchange, if its name would be too
// long.
std::string exchange_into(std::string_view queue);
// bellhop.lock.Q, for Q and for its holding queues. Queues whose long names begin alike share one.
std::string lock_queue_of(std::string_view queue);
// Q.dlq. Where a broker would refuse that name, bellhop.parked.
std::string dead_letter_queue_of(std::string_view queue);
// P.failed
std::string failed_queue_of(std::string_view pipeline);
// A dead-letter, parked or wait queue, by its name.
bool is_holding_queue(std::string_view queue);
// A dead-letter, parked or failed queue, by its name.
bool is_queue_of_failures(std::string_view queue);

}  // namespace bellhop::config
