// How the event of a tracked run reaches the trace viewer (docs/traces.md).
#include "daemon/proxy/events/listeners.h"
#include "daemon/traces/span_sender.h"

namespace bellhop {

void send_spans(const MessageEvent& event) {
  if (event.run && event.session.outlets.spans != nullptr) event.session.outlets.spans->add(*event.run);
}

}  // namespace bellhop
