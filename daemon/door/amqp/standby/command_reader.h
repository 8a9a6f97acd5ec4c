// CommandReader: turns the frames that the relay wrote for the broker into commands. It collects a publish of
// a spooling route until it is whole. Every other publish goes on frame by frame.
//
// The relay has checked what it writes: frames are whole, and a publish's method and content header are
// well-formed and stand together. One thread (the session's).
#pragma once

#include <map>
#include <vector>

#include "daemon/door/amqp/session_state.h"
#include "daemon/door/amqp/standby/command.h"
#include "daemon/wire/outbox.h"

namespace bellhop {

class CommandReader {
 public:
  // RabbitMQ 4 takes no larger body either.
  static constexpr uint64_t spoolable_bytes_max = uint64_t{16} << 20;

  explicit CommandReader(const SessionState& state) : state_(state) {}

  // Empties `outbox`.
  std::vector<Command> read(Outbox& outbox);

 private:
  struct Collected {
    Command command;
    QuotaShare room;  // for the whole body: only the client can complete it, so nobody can wait for room
  };

  void on_frame(const proto::Frame& frame, std::vector<Command>& out);
  void on_note(Bytes payload);
  void on_header(const proto::Frame& frame, std::vector<Command>& out);
  QuotaShare room_for(uint64_t bytes);

  const SessionState& state_;
  Command begun_;  // the publish whose content header comes next
  Quota own_room_{uint64_t{1} << 20};
  std::map<uint16_t, Collected> collected_;
};

}  // namespace bellhop
