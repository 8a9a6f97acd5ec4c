#include "daemon/proxy/context/session_state.h"

#include "daemon/proxy/end/end_rules.h"

namespace bellhop {

Served SessionState::serves(uint64_t temporary) const {
  ServeFacts facts{.phase = phase,
                   .process_phase = shared.drain.phase,
                   .is_late = shared.drain.is_late,
                   .is_client_open = !closing && !client_gone,
                   .parks_no_ack = parks_no_ack};
  if (is_draining()) {  // these take a lock
    const WorkingHandlers& handlers = shared.drain.handlers;
    facts.is_delivery_held = !handlers.empty();
    facts.has_handler_elsewhere = temporary != 0 && handlers.has_other_queue_than(temporary);
    facts.is_earlier_delivery_held = handlers.has_any_queue();
    facts.has_busy_no_ack = handlers.has_busy_no_ack();
  }
  return served(facts);
}

}  // namespace bellhop
