#include "daemon/traces/run_spans.h"

#include <xxhash.h>

#include <algorithm>
#include <array>

#include "proto/otlp_json.h"
#include "proto/text.h"

namespace bellhop {

namespace {

using proto::RunEvent;
using proto::RunOutcome;
using proto::SpanAttribute;

// Never all zeros, which is no id.
proto::SpanId span_id_of(uint64_t number) {
  XXH64_canonical_t canonical;
  XXH64_canonicalFromHash(&canonical, std::max<uint64_t>(number, 1));
  return std::to_array(canonical.digest);
}

// A UUID's own bytes, so that a viewer finds the run by its id. Any other id is hashed.
proto::TraceId trace_of_run(const std::string& run) {
  proto::TraceId trace{};
  std::string digits = run;
  std::erase(digits, '-');
  if (run.size() == 36 && read_hex(digits, trace) && trace != proto::TraceId{}) return trace;
  XXH128_canonical_t canonical;
  // An input remembers no more of its run's id.
  XXH128_canonicalFromHash(&canonical, XXH3_128bits(run.data(), std::min<size_t>(run.size(), UINT8_MAX)));
  return std::to_array(canonical.digest);
}

bool is_failed_outcome(RunOutcome outcome) {
  return outcome == RunOutcome::retry || outcome == RunOutcome::failure || outcome == RunOutcome::undo ||
         outcome == RunOutcome::park;
}

class SpanWriter {
 public:
  SpanWriter(std::string& request, const RunEvent& event, uint64_t& next_id)
      : request_(request), event_(event), context_(context_of(event, /*sample=*/1)), next_id_(next_id) {}

  size_t write() && {
    const proto::SpanFacts& facts = event_.spans;
    const int64_t delivered_ms = event_.time_ms - static_cast<int64_t>(event_.work_ms.value_or(0));
    const std::string step = event_.pipeline + "." + event_.step;
    if (facts.wait_ms) {
      const std::string name = "wait " + step;
      proto::Span wait = begin(context_.span, name, delivered_ms - static_cast<int64_t>(*facts.wait_ms));
      wait.ended_ms = delivered_ms;
      put(wait, {{"messaging.destination.name", facts.queue}, {"bellhop.attempt", {}, event_.attempt}});
    }
    const bool is_start = event_.outcome == RunOutcome::start;
    const std::string name = is_start ? "start " + event_.pipeline
                                      : (event_.outcome == RunOutcome::replay ? "replay " : "step ") + step;
    proto::Span span = begin(context_.span, name, delivered_ms);
    if (is_start && facts.stored) span.began_ms = std::min(span.began_ms, facts.stored->began_ms);
    if (is_start && !facts.parent) {
      span.id = context_.span;
      span.parent.reset();
    }
    const char* const outcome = proto::name_of(event_.outcome);
    if (is_failed_outcome(event_.outcome))
      span.error = event_.reason.empty() ? "the worker gave no reason" : std::string_view(event_.reason);
    span.link = facts.link;
    put(span, {{"messaging.destination.name", facts.queue},
               {"messaging.message.id", event_.message_id},
               {"error.type", span.error ? outcome : ""},
               {"bellhop.attempt", {}, event_.attempt},
               {"bellhop.outcome", outcome},
               {"bellhop.payload.size", {}, event_.size_bytes}});
    if (facts.fetched) put_transfer("fetch ", *facts.fetched, span);
    if (facts.stored) put_transfer("store ", *facts.stored, span);
    return count_;
  }

 private:
  proto::Span begin(const proto::SpanId& parent, std::string_view name, int64_t began_ms) {
    ++next_id_;
    const proto::SpanId id = span_id_of(XXH3_64bits(&next_id_, sizeof next_id_));
    return {context_.trace, id, parent, name, began_ms, event_.time_ms};
  }

  void put(proto::Span span, std::initializer_list<SpanAttribute> own) {
    std::array<SpanAttribute, 8> all{{{"messaging.system", "rabbitmq"}, {"bellhop.run", event_.run}}};
    span.attributes = {all.begin(), std::ranges::copy(own, all.begin() + 2).out};
    span.trace_state = event_.spans.trace_state;
    proto::put_span(request_, span);
    ++count_;
  }

  // Its times are from another clock than the work's, and may be a millisecond off.
  void put_transfer(const char* verb, const proto::StoreTransfer& transfer, const proto::Span& within) {
    const std::string name = verb + transfer.store;
    proto::Span span =
        begin(within.id, name, std::clamp(transfer.began_ms, within.began_ms, within.ended_ms));
    span.ended_ms = std::clamp(transfer.ended_ms, span.began_ms, within.ended_ms);
    put(span, {{"bellhop.store", transfer.store}, {"bellhop.payload.size", {}, transfer.size_bytes}});
  }

  std::string& request_;
  const RunEvent& event_;
  const proto::TraceParent context_;
  uint64_t& next_id_;
  size_t count_ = 0;
};

}  // namespace

proto::TraceParent context_of(const RunEvent& event, double sample, bool follows_parent) {
  const auto& parent = event.spans.parent;
  if (parent && follows_parent) return *parent;
  const proto::TraceId trace = parent ? parent->trace : trace_of_run(event.run);
  // Hashed, because not every UUID is random.
  const uint64_t hash = XXH3_64bits(trace.data(), trace.size());
  const bool is_sampled = static_cast<double>(hash >> 11) < sample * 0x1p53;
  return {trace, parent ? parent->span : span_id_of(hash), static_cast<uint8_t>(is_sampled)};
}

size_t put_spans(std::string& request, const RunEvent& event, uint64_t& next_id) {
  return SpanWriter(request, event, next_id).write();
}

}  // namespace bellhop
