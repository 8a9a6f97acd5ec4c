// The trace that a run's event belongs to, and the spans that show it (docs/traces.md). Pure. Sidecars of all
// releases must derive the same ids and the same sample from a run's id, or its trace falls apart.
#pragma once

#include <cstdint>
#include <string>

#include "proto/run_event.h"

namespace bellhop {

// The message's own context. Without one: the run's root span, sampled with the probability `sample`.
proto::TraceParent context_of(const proto::RunEvent& event, double sample, bool follows_parent = true);

// Appends the event's spans to an OTLP request, and returns their number. `next_id` counts up from a random
// number.
size_t put_spans(std::string& request, const proto::RunEvent& event, uint64_t& next_id);

}  // namespace bellhop
