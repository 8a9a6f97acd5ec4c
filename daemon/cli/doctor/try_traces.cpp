#include "daemon/cli/doctor/try_traces.h"

#include <future>

#include "daemon/traces/span_request.h"
#include "proto/otlp_json.h"

namespace bellhop {

void try_traces(const config::Traces& traces, Findings& findings) {
  const auto opened = CurlLoop::open("`traces`");
  if (!opened) return findings.fail("traces", opened.error(), "");
  CurlLoop& loop = *opened.value();
  std::promise<SpanReceipt> answered;
  std::unique_ptr<SpanRequest> request;
  loop.post([&loop, &traces, &answered, &request] {
    request = std::make_unique<SpanRequest>(
        loop, traces, std::make_shared<TextBody>(std::string(proto::otlp_empty_request)),
        [&answered](const SpanReceipt& receipt) { answered.set_value(receipt); });
  });
  const SpanReceipt receipt = answered.get_future().get();
  loop.stop([&request] { request.reset(); });
  if (receipt.kind == SpanReceipt::Kind::taken) return findings.ok("traces", traces.url + " takes spans");
  findings.fail("traces", traces.url + ": " + receipt.problem,
                "point `traces` at a collector that accepts OTLP over HTTP, not gRPC, and set the headers "
                "that the collector requires");
}

}  // namespace bellhop
