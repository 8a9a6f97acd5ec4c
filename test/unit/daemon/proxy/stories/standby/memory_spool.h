// A spool in memory. Its flush may be slow or fail, and it may be full. Like the product's, it has two lanes
// for each virtual host, paces its confirms, says when a backlog is nearly through, and keeps its messages
// and facts over a restart.
#pragma once

#include "daemon/spool/broker_memory.h"
#include "daemon/spool/confirm_pacer.h"
#include "test/unit/daemon/proxy/stories/standby/ledger.h"

namespace bellhop::test::model::spooling {

class MemorySpool final : public Spool {
 public:
  class Lane final : public SpoolLane {
   public:
    Lane(MemorySpool& spool, LaneRecord& its_record) : record(its_record), spool_(spool) {}

    // The forwarder is done with so many of `waiting`.
    void remove(size_t count) {
      waiting.erase(waiting.begin(), waiting.begin() + static_cast<std::ptrdiff_t>(count));
      spool_.note_size();
      pacer.forwarded(count, !is_in_use(), spool_.clock_.now_ms);
    }
    size_t size() const {
      size_t count = waiting.size();
      for (const Write& write : spool_.writes_) count += write.lane == this ? write.messages.size() : 0;
      return count;
    }
    // With those on their way to the disk.
    uint64_t bytes() const {
      uint64_t all = waiting_bytes();
      for (const Write& write : spool_.writes_) all += write.lane == this ? bytes_of(write.messages) : 0;
      return all;
    }

    bool is_in_use() const override {
      return !waiting.empty() || std::ranges::contains(spool_.writes_, this, &Write::lane);
    }
    bool is_nearly_through() const override {
      constexpr size_t last_messages = 512;
      return !is_in_use() || (size() <= last_messages && spool_.clock_.now_ms < flows_until_ms);
    }
    uint64_t waiting_bytes() const override { return bytes_of(waiting); }
    void declare_soon() override { on_waiting(); }
    void append(std::vector<SpooledPublish> publishes, std::shared_ptr<Executor> executor,
                std::function<void(AppendResult)> done) override {
      spool_.append(std::move(publishes), {this, {}, std::move(executor), std::move(done)});
    }

    LaneRecord& record;
    uint64_t flows_until_ms = 0;  // a while after the broker has last taken a message
    std::deque<Message> waiting;
    ConfirmPacer pacer;
    std::function<void()> on_waiting;

   private:
    static uint64_t bytes_of(const std::deque<Message>& messages) {
      uint64_t all = 0;
      for (const Message& each : messages) all += each.header.size() + each.body.size();
      return all;
    }

    MemorySpool& spool_;
  };

  MemorySpool(Clock& clock, Ledger& ledger) : clock_(clock), ledger_(ledger) {}

  // A new process reads the facts.
  void open() { memory_.emplace(*this); }
  // The process is killed, perhaps before the disk has what is being written.
  void crash() {
    ledger_.kills_ms.push_back(clock_.now_ms);
    if (clock_.one_in(2)) return;
    for (Write& write : writes_) {
      for (const Message& message : std::exchange(write.messages, {}))
        ledger_.of(message).was_killed_unwritten = true;
    }
  }
  // Since when appends have been unanswered without a pause, up to a moment ago. `never`: none was.
  uint64_t writing_since_ms() const {
    return unanswered_ != 0 || answered_ms_ + 2 >= clock_.now_ms ? writing_since_ms_ : never;
  }
  bool is_empty(const std::string& vhost) const {
    return std::ranges::none_of(
        lanes_, [&vhost](const Lane& each) { return each.record.vhost == vhost && each.is_in_use(); });
  }

  Lane& lane(const std::string& vhost) override { return find_or_make(vhost, false); }
  Lane& guest_lane(const std::string& vhost) override { return find_or_make(vhost, true); }
  bool is_nearly_full() const override { return is_nearly_full_; }
  bool has_room_for_guests(uint64_t bytes) const override {
    size_t guests = 0;
    for (const Lane& each : lanes_) {
      if (!each.record.is_for_guests) continue;
      guests += each.size();
      bytes += each.bytes();
    }
    const bool has_room = guests < messages_max / 2 && (size() + 1) * 100 < messages_max * 90 &&
                          bytes <= guest_bytes_max && clock_.now_ms >= fails_until_ms;
    if (!has_room) ledger_.turned_away_ms.push_back(clock_.now_ms);
    return has_room;
  }
  BrokerMemory& broker_memory() override { return *memory_; }
  std::optional<Buffer> fact(const std::string& name) const override {
    const auto found = facts_.find(name);
    return found != facts_.end() && !found->second.empty() ? std::optional(found->second) : std::nullopt;
  }
  void note_fact(const std::string& name, Buffer value) override { facts_[name] = std::move(value); }

  size_t messages_max = 100'000;
  uint64_t guest_bytes_max = UINT64_MAX;
  uint64_t flush_ms_max = 5, stalls_until_ms = 0;
  uint64_t fails_one_in = 0;    // of the flushes; 0: none
  uint64_t fails_until_ms = 0;  // until then all of them fail, and the spool knows that
  std::function<void(Lane&)> on_new_lane;

 private:
  struct Write {
    void answer(const AppendResult& result) const {
      executor->post([call = done, result] { call(result); });
    }
    Lane* lane;
    std::deque<Message> messages;
    std::shared_ptr<Executor> executor;
    std::function<void(AppendResult)> done;
  };

  Lane& find_or_make(const std::string& vhost, bool is_for_guests) {
    for (Lane& each : lanes_) {
      if (each.record.vhost == vhost && each.record.is_for_guests == is_for_guests) return each;
    }
    on_new_lane(lanes_.emplace_back(*this, ledger_.add_lane(vhost, is_for_guests)));
    return lanes_.back();
  }
  size_t size() const {
    size_t count = 0;
    for (const Lane& each : lanes_) count += each.size();
    return count;
  }
  void note_size() { is_nearly_full_ = size() * 100 >= messages_max * (is_nearly_full_ ? 75 : 90); }
  void append(std::vector<SpooledPublish> publishes, Write write) {
    const bool is_full = size() + publishes.size() > messages_max;
    for (SpooledPublish& each : publishes) {
      Message& message = write.messages.emplace_back(
          Message{each.exchange, each.routing_key, std::move(each.header), std::string(as_text(each.body))});
      message.is_mandatory = each.mandatory;
      PublishRecord& publish = ledger_.of(message);
      clock_.note("  spool: " + publish.id + (is_full ? " finds no room" : " is appended"));
      ledger_.on_append(publish, write.lane->record);
      publish.met_full_spool = is_full;
      if (is_full) ledger_.on_spool_answer(publish);
      if (!is_full) publish.in_spool = PublishRecord::InSpool::writing;
    }
    if (is_full) return write.answer({Error{spool_is_full}, AppendResult::Cause::no_room});
    if (unanswered_++ == 0 && answered_ms_ != clock_.now_ms) writing_since_ms_ = clock_.now_ms;
    writes_.push_back(std::move(write));
    note_size();
    flushed_ms_ = std::max({flushed_ms_, stalls_until_ms, clock_.now_ms + 1 + clock_.below(flush_ms_max)});
    clock_.after(flushed_ms_ - clock_.now_ms, [this] { end_flush(); });
  }
  // The messages of a failed flush may have reached the disk all the same.
  void end_flush() {
    Write write = std::move(writes_.front());
    writes_.pop_front();
    const bool fails = clock_.now_ms < fails_until_ms || (fails_one_in != 0 && clock_.one_in(fails_one_in));
    const bool is_written = !fails || clock_.one_in(3);
    const size_t count = write.messages.size();
    for (Message& message : std::exchange(write.messages, {})) {
      PublishRecord& publish = ledger_.of(message);
      clock_.note("  spool: " + publish.id + (fails ? " meets a failed flush" : " is flushed"));
      publish.met_failed_flush = fails;
      ledger_.on_spool_answer(publish);
      publish.in_spool = is_written ? PublishRecord::InSpool::waiting : PublishRecord::InSpool::no;
      if (is_written) write.lane->waiting.push_back(std::move(message));
    }
    note_size();
    write.lane->pacer.add(fails ? 0 : count, clock_.now_ms, [this, write, fails] {
      unanswered_--;
      answered_ms_ = clock_.now_ms;
      write.answer(fails ? AppendResult{Error{"the flush failed"}} : AppendResult());
    });
    write.lane->on_waiting();
  }

  Clock& clock_;
  Ledger& ledger_;
  std::map<std::string, Buffer> facts_;
  std::optional<BrokerMemory> memory_;
  std::list<Lane> lanes_;
  std::deque<Write> writes_;
  size_t unanswered_ = 0;
  uint64_t flushed_ms_ = 0, writing_since_ms_ = never, answered_ms_ = 0;
  bool is_nearly_full_ = false;
};

}  // namespace bellhop::test::model::spooling
