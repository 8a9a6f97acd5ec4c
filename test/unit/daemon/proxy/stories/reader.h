// A consumer of the plain queue `mail` beside a story's workers, in the second range of seeds. It takes its
// *mail* by a consumer or by gets, and settles it singly, with `multiple` or in transactions. Now and then it
// requeues, recovers, rolls back, cancels or leaves. Some mail is stored, and some payloads are missing or
// damaged.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"

namespace bellhop::test::model {

class Reader {
 public:
  enum class Way : uint8_t { consumes, gets, gets_without_ack };
  struct Plan {
    Way way = Way::consumes;
    bool is_transactional = false, has_failed_store = false;
    bool rejects_unreadable = false, has_full_parked_queue = false;
    bool is_prompt = false;          // nothing gives bellhop a reason to hold an answer, a delivery or an ack
    uint16_t last_idle_channel = 1;  // it reads on channel 1
  };

  Reader(Clock& clock, Store& store, Sidecar& sidecar, const Plan& plan);

  // The broker's calls, for a message of its queue or a park of one.
  void on_settled(const Message& message, const Broker::Peer& peer, Broker::Settled how);
  void on_taken_back(const Message& message, const Broker::Peer& peer);
  void on_routed(const Message& message, const std::string& to);
  void on_confirm_lost(const Message& message);

  std::string what_waits() const;
  // Takes its parks out of the broker's queues.
  void judge();

 private:
  struct Mail {
    std::string payload;
    bool is_claim = false, is_unreadable = false;
    size_t parks = 0, settlements = 0;  // the latter by the reader, and without a requeue
    size_t spare_copies = 0;            // a park of it has lost its confirm, or its input was taken back
  };
  struct Life {  // of one connection, and of its channel
    std::optional<Client> client;
    std::deque<uint64_t> held;                      // the tags that it has not settled
    std::map<uint64_t, Broker::Settled> settled;    // by tag, once it has sent the commit if it needs one
    std::map<uint64_t, std::string> taken_back;     // the ids, by tag
    std::map<uint64_t, std::string> acked_for_get;  // likewise: what bellhop has acknowledged for a get
    std::optional<Message> arriving;
    std::string consumer_tag;
    uint64_t last_tag = 0, requests = 0;
    uint32_t awaited = 0;  // the answer without which it does nothing
    bool awaits_get = false, is_consuming = false, is_over = false, has_dropped_socket = false;
  };

  Mail* mail_of(const Message& message);
  Life& life_of(const Broker::Peer& peer);
  void send_mail();
  void connect();
  void on_open(Life& life);
  void act_later(Life& life);
  void act(Life& life);
  void ask(Life& life, const Buffer& frames, uint32_t answer);
  void expect_soon(const Life& life, const std::function<bool()>& holds, const std::string& otherwise);
  bool has_met_bad_store(const Mail& mail) const;
  void settle(Life& life, bool is_multiple, Broker::Settled how);
  void ask_anything(Life& life);
  void have_mishap(Life& life);
  void end(Life& life);
  void on_frame(Life& life, const proto::Frame& frame);
  void on_delivery(Life& life, const Message& message);

  Clock& clock_;
  Store& store_;
  Sidecar& sidecar_;
  const Plan plan_;
  std::vector<Mail> mail_;
  std::list<Life> lives_;
  int64_t deliveries_max_ = 0;  // how often one message has gone back
  uint64_t mishaps_left_ = clock_.below(5);
  const uint32_t frame_bytes_max_ = clock_.one_in(2) ? 4096 : Message::frame_bytes_max;
};

}  // namespace bellhop::test::model
