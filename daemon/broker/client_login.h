// ClientLogin: the client's side of an AMQP handshake, for connections on a loop. It does no I/O.
//
//   start ─► start-ok     tune ─► tune-ok, open     open-ok ─► open
#pragma once

#include <optional>
#include <utility>

#include "proto/method.h"

namespace bellhop {

// Major and minor of a version such as "4.1.2"; zero for a missing number.
std::pair<int, int> version_in(std::string_view text);

// The payloads of a broker's connection.start and connection.tune.
struct BrokerGreeting {
  Buffer start, tune;
  // Major and minor; zeros if the broker names none.
  std::pair<int, int> version() const;
};

// The fields of the broker's properties in a connection.start; none if it is cut off.
Bytes properties_of_start(Bytes payload);

// A greeting that bellhop can say in a broker's place. `properties` are the encoded fields of a table. It
// offers the mechanisms whose passwords bellhop can check.
BrokerGreeting make_greeting(Bytes properties, const proto::Tune& tune);

// The client properties of a start-ok: the encoded `fields`, and what this client can handle.
Buffer client_properties(Buffer fields, const std::vector<std::string_view>& capabilities);

class ClientLogin {
 public:
  struct Terms {
    proto::StartOk start_ok;
    std::optional<proto::Tune> tune_ok;  // nothing: the broker's limits, without heartbeats
    std::string vhost;
  };
  // broken: a method is malformed or out of turn. unfit: the broker's limits are below those of the terms.
  enum class Status { ok, broken, unfit };

  explicit ClientLogin(Terms terms) : terms_(std::move(terms)) {}

  // Appends the answer to a method of channel 0 other than connection.close.
  Status on_method(Bytes payload, Buffer& out);
  bool is_open() const { return awaited_ == 0; }
  // Why it is unfit.
  const std::string& problem() const { return problem_; }
  const BrokerGreeting& greeting() const { return greeting_; }
  // Once it is open, tune_ok is set.
  const Terms& terms() const { return terms_; }

 private:
  bool is_smaller(const char* limit, uint32_t offered, uint32_t needed);

  Terms terms_;
  uint32_t awaited_ = proto::method::connection_start;
  BrokerGreeting greeting_;
  std::string problem_;
};

}  // namespace bellhop
