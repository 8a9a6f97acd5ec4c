// ChannelClose: how far a channel's end has come. Closing (closing.h) alone changes it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace bellhop {

class ChannelClose {
 public:
  enum class State : uint8_t {
    open,
    client_closing,  // the client's channel.close went up
    broker_closing,  // the broker's channel.close was handed on
    local_closing,   // closed by bellhop: the broker is told, then the client
  };

  // A publish was dropped, and the close waits for the publishes behind it (Closing::close_after_flush).
  struct Flush {
    std::string text;
    uint64_t until_position = 0;  // SessionHost::client_write_position() at the drop
    uint64_t began_ms = 0;
    // The store whose outage has dropped a publish, or empty, and when its later uploads are given up.
    std::string failed_store = {};
    uint64_t give_up_at_ms = 0;
  };

  // Null unless there is such a flush, or there was one before the close.
  const Flush* flush() const { return flush_.get(); }
  bool is_open() const { return state_ == State::open; }
  bool is_client_closing() const { return state_ == State::client_closing; }
  bool is_broker_closing() const { return state_ == State::broker_closing; }
  bool is_local() const { return state_ == State::local_closing; }
  // Open, or the client's close is on its way up: what the broker said before it read that is still the
  // client's.
  bool is_served() const { return is_open() || (is_client_closing() && broker_owes_close_ok_); }
  // Closed by bellhop, but the broker is told only when it has confirmed the channel's hops and copies.
  bool is_held() const { return is_held_; }
  // Rule 20 of end/end_rules.h. Only an error that answers a method of the client's follows the deliveries
  // that have crossed it, as the broker's own would.
  bool withholds_jobs() const { return is_held_ || is_unprompted_; }
  bool is_open_at_broker() const { return is_open() || is_held_; }
  // Closed by bellhop, and the broker has answered: nothing more comes from there.
  bool is_over_at_broker() const { return is_local() && broker_close_ok_; }
  // Closed by bellhop, and the client does not know yet.
  bool is_untold() const { return untold_.has_value(); }
  // The client has answered the broker's close, so it may open the number again.
  bool is_over_at_client() const { return client_close_ok_; }
  // bellhop closes it when the publish that is being relayed has gone up whole.
  bool waits_for_whole() const { return when_whole_.has_value(); }

 private:
  friend class Closing;
  // Why bellhop closes the channel. The broker is told first, the client when the broker has answered all
  // that the channel said before.
  struct Reason {
    uint16_t code = 0;
    std::string text;
    uint32_t method = 0;
    bool answers_client = false;  // the client's own close was on its way
  };

  State state_ = State::open;
  std::unique_ptr<Flush> flush_;
  std::optional<Reason> untold_;  // local_closing: the client does not know yet
  bool is_held_ = false;          // local_closing: the broker does not know yet
  bool is_unprompted_ = false;  // bellhop's close answers no method; also while it waits for a whole publish
  bool crossed_ = false;        // local_closing: the client's close was answered
  bool broker_close_ok_ = false;  // local_closing: the broker has answered
  bool owes_close_ok_ = false;    // the broker's close crossed another, and is answered after that one
  bool client_close_ok_ = false;
  // client_closing, broker_closing: closes that were relayed and are not answered. Both, when they crossed.
  bool client_owes_close_ok_ = false, broker_owes_close_ok_ = false;
  uint64_t waits_until_ms_ = 0;       // for hops and copies; 0: no close has waited yet
  bool is_bellhops_fault_ = false;    // local_closing: such as a store's failure
  uint64_t ignored_since_ms_ = 0;     // local_closing: the client's first publish after it was told
  std::optional<Reason> when_whole_;  // a local close that waits for the end of a publish that is relayed
};

}  // namespace bellhop
