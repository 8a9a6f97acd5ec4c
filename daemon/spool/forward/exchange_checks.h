// Which exchanges the broker has, asked on a channel of their own before anything is sent to them: one that
// is missing would close the channel of the publishes, and all that are under way would have to be sent
// again.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "daemon/broker/private_channel.h"

namespace bellhop {

class ExchangeChecks {
 public:
  static constexpr uint64_t again_after_ms = 1000;

  struct Answer {
    enum class Kind { asking, there, refused };
    Kind kind = Kind::asking;
    std::string why;
    uint64_t asked_ms = 0, answered_ms = 0;
  };

  ExchangeChecks(uint16_t channel, Outbox& out) : channel_(channel, out) {}

  // What the broker last said; asks when it has not been asked yet, or refused some time ago.
  const Answer& look(const std::string& exchange, uint64_t now_ms);
  // The broker said so to a publish, or to a question.
  void note_missing(const std::string& exchange, const PrivateChannel::Outcome& outcome, uint64_t now_ms);
  // Calls `answer` with the exchange's type, at once if that is known. It is empty for a direct exchange, and
  // if the broker does not say. Precondition: the exchange is there.
  void with_type(const std::string& exchange, std::function<void(const std::string& type)> answer);
  bool awaits_type(const std::string& exchange) const { return type_awaited_.contains(exchange); }
  bool is_idle() const { return channel_.is_idle(); }
  uint16_t channel() const { return channel_.id(); }
  bool on_frame(const proto::Frame& frame, uint64_t now_ms) {
    now_ms_ = now_ms;
    return channel_.on_frame(frame);
  }

 private:
  void ask(const std::string& exchange, uint64_t now_ms);

  PrivateChannel channel_;
  std::map<std::string, Answer> answers_;
  std::map<std::string, std::string> types_;
  std::map<std::string, std::vector<std::function<void(const std::string&)>>> type_awaited_;
  uint64_t now_ms_ = 0;  // of the last frame
};

}  // namespace bellhop
