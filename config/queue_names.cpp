#include "config/queue_names.h"

#include "config/config.h"
#include "config/names.h"
#include "config/units.h"

namespace bellhop::config {

std::string wait_queue_of(std::string_view queue, uint32_t delay_ms) {
  return std::string(wait_prefix).append(show_time(delay_ms)).append(".").append(queue);
}

std::string return_exchange_of(std::string_view queue) {
  return std::string(return_prefix).append(queue);
}

bool is_return_exchange_of(std::string_view exchange, std::string_view queue) {
  return exchange.starts_with(return_prefix) && exchange.substr(return_prefix.size()) == queue;
}

std::string exchange_into(std::string_view queue) {
  if (queue.starts_with(wait_prefix)) return std::string(queue);
  return return_prefix.size() + queue.size() > short_string_bytes_max ? "" : return_exchange_of(queue);
}

std::string lock_queue_of(std::string_view queue) {
  if (queue.starts_with(wait_prefix)) queue.remove_prefix(queue.find('.', wait_prefix.size()) + 1);
  while (queue.ends_with(dead_letter_suffix) || queue.ends_with(parked_suffix))
    queue = queue.substr(0, queue.rfind('.'));
  // A name must stay valid UTF-8.
  size_t bytes = std::min<size_t>(queue.size(), 200);
  while (bytes > 0 && bytes < queue.size() && (queue[bytes] & 0xC0) == 0x80) --bytes;
  return std::string("bellhop.lock.").append(queue.substr(0, bytes));
}

std::string dead_letter_queue_of(std::string_view queue) {
  if (queue.starts_with("amq.") || queue.size() + dead_letter_suffix.size() > short_string_bytes_max)
    return "bellhop.parked";
  return std::string(queue).append(dead_letter_suffix);
}

std::string failed_queue_of(std::string_view pipeline) {
  return std::string(pipeline).append(".").append(failed_step);
}

bool is_holding_queue(std::string_view queue) {
  return queue.ends_with(dead_letter_suffix) || queue.ends_with(parked_suffix) ||
         queue.starts_with(wait_prefix);
}

bool is_queue_of_failures(std::string_view queue) {
  return queue.ends_with(dead_letter_suffix) || queue.ends_with(parked_suffix) ||
         queue.ends_with(failed_queue_of(""));
}

}  // namespace bellhop::config
