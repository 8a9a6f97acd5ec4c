// PublishQueue: a channel's order towards the broker. A publish whose body is still on its way to a store
// keeps every later method of its channel waiting (docs/internals/decisions.md, "Order survives
// concurrency"). A container: who releases what is publish/publish_pump.h.
//
// One thread (the session's).
#pragma once

#include <algorithm>
#include <list>
#include <memory>
#include <utility>

#include "daemon/proxy/channel/publish_ledger.h"
#include "daemon/proxy/channel/publish_state.h"
#include "daemon/proxy/context/session_memory.h"
#include "proto/method.h"

namespace bellhop {

inline bool is_settlement(uint32_t method) {
  using namespace proto::method;
  return method == basic_ack || method == basic_nack || method == basic_reject;
}

class PublishQueue {
 public:
  // What the client sent after something that is not finished yet.
  struct Entry {
    // get: nothing to send. It stands for a basic.get that has gone up (publish/get_order.h).
    enum class Kind : uint8_t { publish, method, job, get };
    Kind kind = Kind::method;
    Buffer frames;                    // publish: frames for the broker so far; method: the client's frame
    std::shared_ptr<PublishJob> job;  // job
    PublishRecord record;             // publish
    MemoryLease memory;               // of `frames`, while it is queued

    bool is_publish() const { return kind == Kind::publish || kind == Kind::job; }
    // Precondition of both: it is a method.
    uint32_t method_number() const { return proto::method_number(proto::whole_frame(frames).payload); }
    bool changes_mode() const {
      return method_number() == proto::method::tx_select ||
             method_number() == proto::method::confirm_select ||
             method_number() == proto::method::channel_close;
    }
  };

  // `memory` outlives it.
  explicit PublishQueue(SessionMemory& memory) : memory_(memory) {}
  ~PublishQueue() { clear(); }
  PublishQueue(const PublishQueue&) = delete;
  PublishQueue& operator=(const PublishQueue&) = delete;

  bool empty() const { return entries_.empty(); }
  const std::list<Entry>& entries() const { return entries_; }
  // Preconditions: not empty().
  Entry& front() { return entries_.front(); }
  Entry& back() { return entries_.back(); }
  size_t publishes() const {
    return static_cast<size_t>(std::ranges::count_if(entries_, &Entry::is_publish));
  }
  bool has_publishes() const { return std::ranges::any_of(entries_, &Entry::is_publish); }
  bool is_held_by_unconfirmed() const {
    const PublishJob* const job = empty() ? nullptr : entries_.front().job.get();
    return job != nullptr && job->is_unconfirmed && job->upload != nullptr;
  }
  // The client's channel.close stands at the end.
  bool ends_with_close() const {
    return !entries_.empty() && entries_.back().kind == Entry::Kind::method &&
           entries_.back().method_number() == proto::method::channel_close;
  }

  // Whether `is_it` accepts one of the nacks, rejects, verdicts and hops that wait here.
  bool has_answer(const auto& is_it) const {
    return may_have_answers_ &&
           std::ranges::any_of(entries_, [&](const Entry& each) { return is_answer(each) && is_it(each); });
  }

  void push(Entry entry) {
    may_have_answers_ = (may_have_answers_ && !empty()) || is_answer(entry);
    entry.memory =
        MemoryLease(memory_, MemoryUse::queued_publish,
                    entry.frames.size() + (entry.record.facts != nullptr ? entry.record.facts->bytes() : 0));
    entries_.push_back(std::move(entry));
  }
  void push_front(Entry entry) {
    push(std::move(entry));
    entries_.splice(entries_.begin(), entries_, std::prev(entries_.end()));
  }
  // A basic.get goes up: all that is here stands behind it.
  void push_front_get() {
    Entry& entry = entries_.emplace_front();
    entry.kind = Entry::Kind::get;
    entry.memory = MemoryLease(memory_, MemoryUse::queued_publish, 0);
  }
  // One more frame of the last, a publish whose body is arriving.
  void append(Bytes frame) {
    put(back().frames, frame);
    back().memory.grow(frame.size());
  }
  Entry pop_front() {
    Entry entry = std::move(entries_.front());
    entries_.pop_front();
    entry.memory.end();
    return entry;
  }
  // Drops the last, or all: uploads are aborted, stored payloads removed.
  void drop_back() {
    end(entries_.back());
    entries_.pop_back();
  }
  void clear() {
    for (Entry& entry : entries_) end(entry);
    entries_.clear();
  }

  PublishLedger ledger;  // of the whole channel, with the publishes that need not wait here

 private:
  static bool is_answer(const Entry& entry) {
    if (entry.job != nullptr)
      return entry.job->may_name_input() && entry.job->kind != PublishJob::Kind::reply;
    if (entry.kind != Entry::Kind::method) return false;
    const uint32_t number = entry.method_number();
    return number == proto::method::basic_nack || number == proto::method::basic_reject;
  }
  static void end(Entry& entry) {
    if (entry.job != nullptr) entry.job->end_transfer();
  }

  SessionMemory& memory_;
  std::list<Entry> entries_;
  bool may_have_answers_ = false;
};

}  // namespace bellhop
