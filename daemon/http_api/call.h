// Call: one HTTP request and its answer, as the door's handlers see it. CallWork: what handles one.
//
//   head ─► Handler: answer() at once, or work() ─► on_body() ... ─► on_whole() ─► answer(), now or later
//                                                      │ took less than all: go_on() when it can take more
//
// A CallWork is destroyed with its call: before an answer that means that the client has gone. One thread:
// the door's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/http_api/peer.h"
#include "daemon/http_api/preferences.h"
#include "daemon/metrics/http_meter.h"
#include "proto/bytes.h"
#include "proto/http_message.h"

namespace bellhop {

// A body that goes out as it comes in.
class BodySource {
 public:
  virtual ~BodySource() = default;
  // Fills the first bytes of `out`. 0: nothing now; Call::go_on() follows. Negative: the rest will never
  // come.
  virtual ssize_t read(char* out, size_t bytes_max) = 0;
};

struct Answer {
  unsigned status = 204;
  std::vector<proto::HttpHeader> headers{};
  std::string body{};
  std::unique_ptr<BodySource> source{};  // then it is the body
  uint64_t source_bytes = 0;
  // The client has gone, and has not read all of it. The call may be over long since.
  std::function<void()> when_unread{};
};

class CallWork {
 public:
  virtual ~CallWork() = default;
  // Returns how many bytes it took. By default a body is dropped.
  virtual size_t on_body(Bytes bytes) { return bytes.size(); }
  virtual void on_whole() = 0;
  // The whole answer is on its way to the client.
  virtual void on_answered() {}
};

class Call {
 public:
  virtual ~Call() = default;
  Call() = default;
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // --- the request ---
  std::string method;
  std::string target;  // as it came: path and query, encoded
  std::vector<proto::HttpHeader> headers;
  std::optional<uint64_t> body_bytes;  // nothing: chunked
  const Peer* peer = nullptr;
  HttpOperation operation = HttpOperation::other;  // as it is counted: the handler says it

  // The first header of that name, in any case; empty: there is none.
  std::string_view header(std::string_view name) const;
  bool prefers_consumer() const { return has_preference(headers, "consumer"); }

  // --- the answer ---
  void work(std::unique_ptr<CallWork> work) { work_ = std::move(work); }
  // Once. The work is kept until the answer is out.
  virtual void answer(Answer answer) = 0;
  // The work can take more of the body, or the source has more (or has ended).
  virtual void go_on() = 0;
  // From now on until the answer, a client that goes ends the call. Without this it is seen only when the
  // answer goes out.
  virtual void watch_client() = 0;

 protected:
  std::unique_ptr<CallWork> work_;
};

// An answer that says what is wrong (application/problem+json). `retry_after_s` 0: not said.
Answer problem(unsigned status, std::string_view detail, unsigned retry_after_s = 0);
// One without a source, as it goes over the wire. Its connection ends with it.
std::string last_words(const Answer& answer);

}  // namespace bellhop
