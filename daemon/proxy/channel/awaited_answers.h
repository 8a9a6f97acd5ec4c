// AwaitedAnswers: pairs a channel's requests with the broker's answers. The broker answers in order, so each
// kind of request has a queue: expect_*() adds a request as it goes to the broker, and take_*() removes the
// oldest at its answer. A take_*() returns nothing if no such request is open. Commits and rollbacks are in
// transaction.h. It does no I/O. One thread (the session's).
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "daemon/proxy/channel/delivery.h"
#include "daemon/proxy/channel/reply.h"
#include "proto/method.h"

namespace bellhop {

class AwaitedAnswers {
 public:
  // --- basic.recover ---
  struct Recover {
    bool is_answer_wanted;  // by the client
  };
  // The deadline until which the client's recover may wait for republishes, or 0 while none waits.
  uint64_t recover_hold_until_ms() const { return recover_hold_until_ms_; }
  void hold_recover_until(uint64_t until_ms) { recover_hold_until_ms_ = until_ms; }
  void expect_recover(Recover recover) {
    recovers_.push_back(recover);
    recover_hold_until_ms_ = 0;
  }
  // The broker requeues whatever it delivers before the answer.
  bool has_recover() const { return !recovers_.empty(); }
  std::optional<Recover> take_recover() { return take_oldest(recovers_); }

  // --- basic.get ---
  void expect_get(proto::Get get, uint64_t now_ms) {
    gets_.push_back(std::move(get));
    last_get_ms_ = now_ms;
  }
  // A held get-ok is about to arrive a second time, ahead of all other answers.
  void expect_get_again(proto::Get get) { gets_.push_front(std::move(get)); }
  // The get that the next get-ok or get-empty answers, or null.
  const proto::Get* oldest_get() const { return gets_.empty() ? nullptr : &gets_.front(); }
  std::optional<proto::Get> take_get() { return take_oldest(gets_); }
  // When the latest get went to the broker, or 0 if there has been none.
  uint64_t last_get_ms() const { return last_get_ms_; }
  // These two are for the latest get-ok that could not be relayed at once.
  void note_queued_get_ok(const std::shared_ptr<Delivery>& delivery) { queued_get_ok_ = delivery; }
  std::shared_ptr<const Delivery> queued_get_ok() const { return queued_get_ok_.lock(); }
  // The broker has not answered a get yet, or its answer is still in the delivery queue.
  bool has_open_get() const {
    if (!gets_.empty()) return true;
    const auto answer = queued_get_ok();
    return answer != nullptr && answer->is_in_queue() && answer->awaits_get_answer();
  }

  // --- queue.declare ---
  struct Declare {
    proto::QueueDeclare asked;
    std::string consumer_tag = {};  // not empty: it stands for a consume that a drain has withheld
  };
  // An exclusive declaration always gets an answer, because bellhop clears its no-wait.
  void expect_declare(const proto::QueueDeclare& asked) {
    if (asked.nowait) last_queue_ = asked.queue;
    is_last_queue_displaced_ = false;
    if (!asked.nowait || asked.exclusive) declares_.push_back({asked});
  }
  // bellhop's passive declaration goes to the broker in place of this consumer's basic.consume.
  void expect_withheld_consume(const std::string& consumer_tag, bool nowait) {
    is_last_queue_displaced_ = true;
    if (!nowait) declares_.push_back({{}, consumer_tag});
  }
  // `queue` is the name in the declare-ok.
  std::optional<Declare> take_declare(const std::string& queue) {
    std::optional<Declare> declare = take_oldest(declares_);
    if (declare && declare->consumer_tag.empty() && !declare->asked.nowait) last_queue_ = queue;
    return declare;
  }
  // The queue that the client means by an empty name.
  const std::string& last_queue() const { return last_queue_; }
  // The broker takes an empty name for another queue, which bellhop has declared since.
  bool is_last_queue_displaced() const { return is_last_queue_displaced_; }
  void note_last_queue_restored() { is_last_queue_displaced_ = false; }

  // --- channel.flow, which bellhop also sends to learn that the broker has come so far ---
  struct Flow {
    // A declaration is a passive one of a virtual exchange.
    enum class Kind : uint8_t { clients, declaration, write_test, burst } kind;
    std::weak_ptr<WriteTest> write_test;
  };
  void expect_flow(Flow::Kind kind, std::weak_ptr<WriteTest> write_test = {}) {
    flows_.push_back({kind, std::move(write_test)});
  }
  std::optional<Flow> take_flow() { return take_oldest(flows_); }

 private:
  template <typename Request>
  static std::optional<Request> take_oldest(std::list<Request>& requests) {
    if (requests.empty()) return std::nullopt;
    std::optional<Request> oldest = std::move(requests.front());
    requests.pop_front();
    return oldest;
  }

  std::list<Recover> recovers_;
  uint64_t recover_hold_until_ms_ = 0;
  std::list<proto::Get> gets_;
  uint64_t last_get_ms_ = 0;
  std::weak_ptr<Delivery> queued_get_ok_;
  std::list<Declare> declares_;
  std::string last_queue_;
  bool is_last_queue_displaced_ = false;
  std::list<Flow> flows_;
};

}  // namespace bellhop
