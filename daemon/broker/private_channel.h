// PrivateChannel: the session's own channel of its broker connection, for hops and parks
// (docs/internals/decisions.md, "Hops and parks have a channel of their own"). It is in confirm mode and
// always mandatory: the client's channel may be transactional or without confirms, and a bad destination
// would close it.
//
//   closed ──post──► opening ──open-ok──► selecting ──select-ok──► ready
//     ▲                                                              │ channel.close
//     └───────── each pending item is tried again alone ◄────────────┘
//
// One thread (the session's). Writes into the broker link's outbox; the session flushes.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <string>

#include "daemon/broker/declarations.h"
#include "proto/bytes.h"
#include "proto/content_header.h"
#include "proto/frame.h"
#include "proto/method.h"

namespace bellhop {

class Outbox;

class PrivateChannel {
 public:
  struct Outcome {
    // refused: the broker closed the channel because of this item. withdrawn: see withdraw_items().
    enum class Kind { acked, nacked, returned, refused, withdrawn };
    Kind kind = Kind::acked;
    uint16_t code = 0;  // of a return or a close
    std::string text;
    uint32_t message_count = 0, consumer_count = 0;  // of a queue.declare-ok
  };
  struct Item {
    // A question: `frames` has one declare, bind, get or cancel, which the broker answers (acked) or refuses
    // by closing the channel (refused). It is sent when nothing else of the channel is under way, and nothing
    // is sent before its answer. The message of a get is skipped.
    bool asks = false;
    // A return counts for every such item in flight that looks like it, not just for the earliest.
    bool shares_returns = false;
    // Otherwise: among those that look like a return, the earliest whose headers the return has all.
    bool is_told_by_headers = false;
    // The broker refuses a publish by closing the channel, and the others in flight are then sent again,
    // though they may have arrived. So such an item waits for their confirms, unless its exchange has taken a
    // body at least as large since the channel was opened.
    bool spares_others = false;
    // When set, called before the item is sent: what was posted earlier may have changed where it goes.
    std::function<void(Item&)> prepare;
    // If set: when the item comes back unroutable, this queue is declared and the item
    // sent again. One that somebody else has declared meanwhile is used as it is.
    std::optional<Declaration> declare_queue;
    Buffer frames;                             // basic.publish (mandatory), header and body, on channel id()
    size_t zero_body_bytes = 0;                // of a body that `frames` leaves out; it takes no memory
    std::function<void(const Outcome&)> done;  // once, from on_frame; never when the session ends first
    std::function<void()> blocked;             // optional, see on_blocked()

    // The channel sets the rest.
    bool declares = false;    // it came back once
    bool has_waited = false;  // see stop_sparing()
    uint64_t tag = 0;
    std::optional<Outcome> returned;
  };

  PrivateChannel(uint16_t id, Outbox& out) : id_(id), out_(out) {}

  uint16_t id() const { return id_; }
  void post(Item item);
  // From the `done` of a question, for what follows from its answer: sent alone, before all that waits.
  void post_first(Item item);
  // Precondition: frame.channel == id(). False: the broker broke the protocol.
  // connection.blocked is the one exception, and stands for on_blocked().
  bool on_frame(const proto::Frame& frame);
  // The broker has blocked the connection. Calls each unsettled item's `blocked`, once in the item's life.
  void on_blocked();
  // Its unsettled items, in their order. Precondition: the connection is lost, or none is under way.
  std::list<Item> take_items();
  // Ends them as withdrawn. Precondition: the call comes from the `done` of a refused item, so none is under
  // way.
  void withdraw_items();
  bool is_idle() const { return waiting_.empty() && in_flight_.empty(); }
  // The next item waits only because it spares those in flight.
  bool is_sparing() const;
  // The items that wait now no longer do so for that reason.
  void stop_sparing();
  // Grows with each frame of the broker.
  uint64_t progress() const { return frame_count_; }
  // Gives the channel's number back, until the next post(). Precondition: is_idle().
  void close();
  // The same, once nothing is under way. The broker then forgets what it knew of the channel.
  void close_when_idle();
  bool is_closed() const { return state_ == State::closed; }

 private:
  enum class State { closed, opening, selecting, ready, closing };

  void move_to(State next);
  void pump();
  bool is_untried(const Item& item) const;
  void note_taken(const Item& item);
  void answered(proto::QueueCounts counts = {});
  bool on_content(const proto::Frame& frame);
  void settle(uint64_t tag, bool multiple, bool nack);
  void on_return(const proto::ContentHeader& header);
  void on_close(const proto::Frame& frame);

  const uint16_t id_;
  Outbox& out_;
  State state_ = State::closed;
  std::list<Item> waiting_, in_flight_;
  std::list<Item> spare_;  // settled ones, whose nodes post() uses again
  std::map<std::string, uint64_t, std::less<>> taken_body_bytes_;  // by exchange, see Item::spares_others
  uint64_t next_tag_ = 1, frame_count_ = 0;
  size_t alone_ = 0;  // so many items at the front of waiting_ are sent one at a time
  bool declaring_ = false;
  bool wants_close_ = false;
  // Whose content is arriving.
  enum class Content { none, returned, got };
  Content content_ = Content::none;
  uint64_t content_rest_bytes_ = 0;
  Outcome return_;
  std::string return_exchange_, return_key_;
};

}  // namespace bellhop
