// A service beside a story's workers, in the third range of seeds. Its one connection consumes *tasks* from
// two plain queues on several channels. It publishes a task's *result* on the task's channel, and then
// settles the task, singly or with `multiple`, without waiting for a confirm. Its first channel may also take
// *alerts* with no_ack. Right behind its acks it may leave, or a consumer or a channel may end, which it then
// starts again.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"

namespace bellhop::test::model {

class Service {
 public:
  enum class Mode : uint8_t { confirms, transactions, plain };
  struct Plan {
    Mode mode = Mode::confirms;
    uint16_t channels = 2;
    bool takes_alerts = false, rejects_unreadable = false;
    bool is_prompt = false;  // nothing gives bellhop a reason to hold a result or an ack
  };

  Service(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan);

  // The broker's calls. The first two are only for messages of plain queues.
  void on_settled(const Message& message, const Broker::Peer& peer, Broker::Settled how);
  void on_taken_back(const Message& message, const Broker::Peer& peer);
  void on_routed(const Message& message, const std::string& to);
  void on_refused(const Message& message);
  void on_confirm_lost(const Message& message);

  std::string what_waits() const;
  // Takes its results and parks out of the broker's queues.
  void judge();

 private:
  struct Life;
  struct Settlement {
    Broker::Settled how;
    size_t results;  // how many the channel had published before it, or before its commit
  };
  struct Channel {  // from its open to its close
    Life* life;
    uint16_t id, prefetch;
    std::map<std::string, uint64_t> consumers{};  // their latest delivery tags; each is named after its queue
    std::deque<uint64_t> held{};                  // the tags of the tasks that it has not settled
    std::map<uint64_t, Settlement> settlements{};  // by tag
    std::map<uint64_t, Message> given_back{};      // what the broker has requeued, by tag
    std::vector<std::string> results{};            // their ids, in the order of their publishes
    size_t last_arrived = 0;                       // the number of that publish
    std::optional<Message> arriving{};
    uint32_t awaited = 0;  // the answer without which it sends nothing
    uint16_t deserved_code = 0;
    bool was_timed_out = false;
    bool was_disturbed = false;  // it or one of its consumers has begun to end
    uint64_t ended_ms = UINT64_MAX;
  };
  struct Life {  // of one connection
    std::optional<Client> client;
    std::map<uint16_t, Channel*> channels;  // the latest of each number
    bool was_told_close = false;            // before it had left
    bool is_act_planned = false, has_left = false, has_dropped_socket = false, is_over = false;
  };
  // A task, an alert or a result. The first letter of its id says which.
  struct Item {
    std::string payload, queue;
    Channel* channel = nullptr;  // of a result, and of an alert once the broker has sent it
    size_t number = 0;           // of a result's publish
    size_t ends = 0;             // it has arrived, was parked, or was settled without a requeue
    size_t spare_copies = 0;
    uint64_t sent_ms = 0;  // of an alert, by the broker
    uint32_t outcome = 0;  // the method that has answered a result
    bool is_claim = false, is_unreadable = false, is_parked = false, was_park_refused = false;
  };

  void enqueue(char kind, const std::string& queue);
  void connect();
  void open_channel(Life& life, uint16_t id);
  void ask(Channel& channel, const Buffer& frames, uint32_t answer);
  void go_on(Channel& channel);
  void act(Life& life);
  Buffer next_result(Channel& channel);
  Buffer finish_tasks(Channel& channel);
  void have_mishap(Life& life);
  void end(Life& life);
  void on_frame(Life& life, const proto::Frame& frame);
  void on_delivery(Channel& channel, const Message& message);
  void on_confirm(Channel& channel, const proto::Settle& confirm, uint32_t outcome);
  void on_channel_close(Channel& channel, const proto::Close& close);
  Item* item_of(const Message& message);
  Channel& channel_of(const Message& message, const Broker::Peer& peer);
  bool has_met_bad_store(const Item& task) const;
  bool is_unstored(const Item& result) const;
  bool has_dropped_result(const Channel& channel, size_t among_first) const;
  bool was_cut_off(const Channel& channel) const;
  bool is_lost_to_incident(const Item& alert) const;
  bool is_behind_unfetched_task(const Item& alert) const;
  void judge(const Channel& channel);
  void judge_result(const std::string& id, const Item& result);
  void judge_alert(const std::string& id, const Item& alert);

  Clock& clock_;
  Store& store_;
  Sidecar& sidecar_;
  const Plan plan_;
  std::map<std::string, Item> items_;  // by id
  std::list<Life> lives_;
  std::list<Channel> channels_;
  uint64_t mishaps_left_ = 1 + clock_.below(4), requeues_left_ = clock_.below(3);
  const bool shares_channel_ = clock_.one_in(2);  // its first channel consumes from both queues
};

}  // namespace bellhop::test::model
