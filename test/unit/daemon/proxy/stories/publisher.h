// A publisher beside a story's workers, in the second range of seeds. It sends *letters* in bursts: with
// confirms, in transactions, or with neither. Some need the store, start a run, are mandatory, or find no
// queue. Each of its connections may end in a close, a refused publish or a protocol error. It never repeats
// a letter, but it may put a nacked body into a new one.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"

namespace bellhop::test::model {

class Publisher {
 public:
  enum class Mode : uint8_t { confirms, transactions, plain };
  enum class Ending : uint8_t {
    closes_channel,
    closes_connection,
    drops_socket,
    lacks_permission,
    names_unknown_route,
    breaks_protocol
  };
  struct Plan {
    Mode mode = Mode::confirms;
    std::optional<Ending> ending{};  // of all its connections but the last
    bool starts_runs = false, halts = false, loses_returned_payloads = false;
    bool floods_full_queue = false;
    uint16_t last_idle_channel = 0;  // it publishes on the next one
    bool is_prompt = false;          // nothing gives bellhop a reason to hold a letter
    bool is_tracked = false;         // its runs are, and on_event() is called
  };
  // For the sidecar's file. No queue is bound for the step of `t`.
  static constexpr const char* routes =
      "{ name: s, match: { exchange: starts, routing_key: s }, slip: { pipeline: s } }, "
      "{ name: t, match: { exchange: starts, routing_key: t }, slip: { pipeline: t } }";
  static std::string pipelines(bool are_tracked) {
    const std::string track = are_tracked ? ", track: true" : "";
    return "s: { steps: [letters]" + track + " }, t: { steps: [nowhere]" + track + " }";
  }

  Publisher(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan);

  void on_event(const MessageEvent& event);
  void on_refused(const Message& message);
  void on_confirm_lost(const Message& message) { repeatable_.insert(message.id()); }
  std::string what_waits() const;
  // Takes its letters out of the broker's queues.
  void judge();

 private:
  static constexpr size_t stored_bytes_min = 5;  // the lowest threshold of any story

  enum class Address : uint8_t { queue, no_queue, full_queue, start, start_without_queue, refused };
  enum class Outcome : uint8_t { none, acked, nacked, committing, committed, rolled_back };
  struct Life {  // of one connection
    std::optional<Client> client;
    size_t first_letter = 0;
    size_t fatal_letter = SIZE_MAX;  // the first one that deserves its channel's close
    std::set<uint16_t> deserved_codes;
    bool is_over = false, has_left = false, is_closed = false, awaits_tx_end = false;
    bool has_broken_protocol = false;
    std::optional<size_t> last_arrived;
    std::optional<Message> returned;  // while it arrives
  };
  struct Letter {
    Message message;
    Address address;
    Life* life;
    bool has_nacked_body;  // of an earlier letter
    Outcome outcome = Outcome::none;
    bool has_outlasted_drain = false;  // its commit-ok came when a drain's time was up
    size_t returns = 0, arrivals = 0, reported_starts = 0;
    bool has_queue() const { return address == Address::queue || address == Address::start; }
    bool is_unroutable() const {
      return address == Address::no_queue || address == Address::start_without_queue;
    }
  };

  uint16_t channel() const { return static_cast<uint16_t>(plan_.last_idle_channel + 1); }
  Letter* letter_of(const std::string& id);
  void connect();
  void on_open(Life& life);
  void act_later(Life& life);
  void act(Life& life);
  std::string next_body(const std::string& id);
  Buffer next_letter(Life& life, Address address, std::string exchange, std::string key);
  Buffer any_letter(Life& life);
  void leave(Life& life, Ending ending);
  void break_protocol(Life& life);
  void end(Life& life);
  void on_frame(Life& life, const proto::Frame& frame);
  void on_confirm(Life& life, const proto::Settle& confirm, Outcome outcome);
  void on_tx_end(Life& life, bool is_committed);
  void on_return(const Message& returned);
  void on_channel_close(Life& life, const proto::Close& close);
  void take_letters();
  bool is_unstored(const Letter& letter) const;
  bool is_unreadable(const Letter& letter) const;
  bool may_be_nacked(const Letter& letter) const;
  bool may_be_lost(size_t index);
  bool is_behind_stored_return(size_t index) const;
  bool has_kill_taken_return(size_t index) const;
  void judge(size_t index);

  Clock& clock_;
  Store& store_;
  Sidecar& sidecar_;
  const Plan plan_;
  std::list<Life> lives_;
  std::vector<Letter> letters_;
  std::multiset<std::string> repeatable_;
  std::string nacked_body_;  // the latest one that a full queue has refused
  uint64_t bursts_left_ = 3 + clock_.below(8);
  const uint64_t pause_ms_max_ = clock_.one_in(4) ? 800 : 40;
};

}  // namespace bellhop::test::model
