// What a web service has answered to `bellhop work --post`, and what that means for the message
// (docs/http.md, "Push to a web service"). Pure. The first rule that applies counts:
//
// 1. A service that was not reached, or has not read the whole request, is waited for.
// 2. So is one that answers 3xx, 401, 403, 404, 405, 429, 502 or 503. Those say nothing about the message.
// 3. A message or a result that exceeds a limit is parked, because a park starts no undo: 413, 415 and 431.
//    nginx says 400 to a long header, so that parks a message with long headers too.
// 4. 2xx with a whole body is a success.
// 5. Any other 4xx is a permanent failure, except for 408 and 409.
// 6. Everything else is a crash.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "daemon/cli/shell/work_verdict.h"
#include "proto/http_message.h"

namespace bellhop {

struct ServiceAnswer {
  enum class End : uint8_t {
    whole,
    not_connected,
    unread,         // the service has closed the connection before it had read the whole request
    not_http,       // another kind of program listens there
    lost,           // the connection has ended before the answer did
    too_large,      // the result, or the answer's head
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

// `put_back` means that the service is to be waited for, and `why` then ends with what to check. The reason
// of a failure has the start of the body after its first colon. `request_head_bytes`: of all headers sent.
WorkVerdict judge_answer(const ServiceAnswer& answer, size_t request_head_bytes);

}  // namespace bellhop
