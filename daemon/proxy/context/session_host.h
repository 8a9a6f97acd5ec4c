// SessionHost: what the parts of a session ask of whoever runs them: time, and the end of the connection.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "daemon/proxy/context/wait_reason.h"
#include "proto/bytes.h"

namespace bellhop {

class PrivateChannel;
class SecondConnection;

class SessionHost {
 public:
  // Milliseconds, of the session's loop.
  virtual uint64_t now_ms() const = 0;
  // For a deadline: the next tick is to come no later than this.
  virtual void wake_within(uint64_t ms) = 0;
  // For a wait whose end no event may announce: asks for a tick as the reason's row says. Returns `reason`.
  WaitReason wait_for(WaitReason reason) {
    if (const uint32_t poll_ms = rule_of(reason).poll_ms; poll_ms != 0) wake_within(poll_ms);
    return reason;
  }
  // False while a slow client holds up the broker's frames, so that what the broker has said since is
  // unknown.
  virtual bool reads_broker() const { return true; }
  // False while an alarm keeps an AMQP 1.0 broker from taking so many more bytes of the channel's publishes.
  virtual bool fits_broker_window(uint16_t /*channel*/, uint64_t /*bytes*/) const { return true; }
  // False while back-pressure keeps the client from being heard.
  virtual bool reads_client() const { return true; }
  // A position in the client's bytes, behind all that it has written so far.
  virtual uint64_t client_write_position() const { return 0; }
  // Whether the relay has had all the client's whole frames up to such a position.
  virtual bool has_handled_client_up_to(uint64_t /*position*/) { return true; }
  // What has been read from the client and is not handled yet, beginning with the frame at hand.
  virtual Bytes unhandled_client_bytes() const { return {}; }
  // How long the rest of a burst may take to reach the socket. A store may fail sooner.
  virtual uint64_t client_burst_ms() const { return 0; }
  // widen_unix_socket() (wire/unix_socket.h) for the client's socket.
  virtual std::optional<size_t> widen_client_socket() = 0;
  // Closes the connection by bellhop's own decision. Frames already relayed stay relayed. `method`: what the
  // client sent, 0 for none.
  virtual void close_connection(uint16_t code, const std::string& text, uint32_t method) = 0;
  void close_connection(uint16_t code, const std::string& text) { close_connection(code, text, 0); }
  // The same for the frame that the client has just sent, which breaks the protocol. The whole publishes
  // before it may still be forwarded (Lifecycle::close_for_bad_frame).
  virtual void close_for_bad_frame(uint16_t code, const std::string& text, uint32_t method) {
    close_connection(code, text, method);
  }
  void close_for_bad_frame(uint16_t code, const std::string& text) { close_for_bad_frame(code, text, 0); }
  // The client has half of a content that never will be whole, so no close can be sent: its socket ends.
  // What it has sent whole still goes up. `reason` is for the log.
  virtual void cut_client_off(const std::string& reason) = 0;
  // For copies and parks; made at the first call, and there as long as the relay. `first` is the session's
  // private channel. Null: they are to use that.
  virtual SecondConnection* second_connection(PrivateChannel& /*first*/) { return nullptr; }

 protected:
  ~SessionHost() = default;
};

}  // namespace bellhop
