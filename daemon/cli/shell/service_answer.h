// What a web service has answered to `bellhop work --post`, and what that means for the message
// (docs/http.md, "Push to a web service"). Pure.
//
// Only three answers are the handler's own word: 2xx with a whole body, 422 and 500. Any other outcome is
// unclear, since a framework, a proxy or another message may have caused it (service_evidence.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "daemon/cli/shell/service_evidence.h"
#include "daemon/cli/shell/work_verdict.h"
#include "proto/http_message.h"

namespace bellhop {

struct ServiceAnswer {
  enum class End : uint8_t {
    whole,
    not_connected,
    not_http,       // another kind of program listens there
    lost,           // the connection has ended before the answer did
    too_large,      // the result, or the answer's head with its trailers
    unframed,       // a result without a length or chunks, which looks the same whole and cut off
    local_failure,  // of a scratch file, or of libcurl
  };
  End end = End::whole;
  std::string problem;                     // for a person, unless the answer is whole
  long status = 0;                         // 0: no whole head came
  std::vector<proto::HttpHeader> headers;  // names in lower case
  std::string body_start;                  // unless the result's file took the body
  uint64_t body_bytes = 0;
  uint64_t retry_after_s = 0;

  // Whether the service says that its body is the step's result. Frameworks send bodies such as "OK" unasked.
  bool is_result() const;
};

// `fail`: 422. `error`: 500. `put_back`: no connection. `crash`: unclear. The reason of a failure has the
// start of the body after its first colon.
WorkVerdict judge_answer(const ServiceAnswer& answer);
// Of a verdict that is not `give_up`. `status`: the answer's, or 0.
ServiceEvidence::Outcome outcome_of(VerdictKind kind, long status);

}  // namespace bellhop
