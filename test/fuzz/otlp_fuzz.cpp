// A collector's answer, a traceparent, and a worker's text in a span. Promised: a request is JSON whatever
// its texts, and a traceparent that was read can be written and read again.
#include "proto/json_members.h"
#include "proto/otlp_json.h"
#include "test/fuzz/fuzz.h"

using namespace bellhop;
using namespace bellhop::proto;
using fuzz::check;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text = as_text({data, size});
  (void)rejected_spans_of(text);
  (void)collector_error_of(text);
  const auto parent = decode_traceparent(text);
  check(!parent || decode_traceparent(encode_traceparent(*parent)) == parent);
  const std::array<SpanAttribute, 1> attributes{{{"key", text}}};
  std::string request = otlp_head({{std::string(text), std::string(text)}}, "1");
  put_span(request,
           {.name = text, .attributes = attributes, .error = text, .link = parent, .trace_state = text});
  check(is_json(request.append(otlp_tail), 16));
  return 0;
}
