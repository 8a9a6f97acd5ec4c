// Follows each delivery in a story of an ending, and makes the checks about them and about the close-ok.
// The rules are 19 to 21 and 23 of daemon/proxy/end/end_rules.h, and those of the manual's entries that it
// cites.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"
#include "test/unit/daemon/proxy/stories/ending/plan.h"

namespace bellhop::test::model::ending {

class Deliveries {
 public:
  // All outlive it.
  Deliveries(Clock& clock, const Store& store, Sidecar& sidecar, const Plan& plan, Times& times)
      : clock_(clock), store_(store), sidecar_(sidecar), plan_(plan), times_(times) {}

  // --- the broker ---
  // It says nothing new for a tag that is known.
  void on_sent(const Message& message, uint64_t arrives_ms);
  void on_routed(const Message& message, const std::string& to);
  void on_job_settled(const Message& message, Broker::Settled how);
  void on_confirm_lost(const Message& message);

  // --- the consumer ---
  // The message's routing key is the tag of its consumer.
  void on_handed(const Message& message);
  void on_client_ack(uint64_t tag);
  void on_close_ok();
  void on_frame_behind_close_ok(const proto::Frame& frame);

  void judge();

  const Broker::Peer* link = nullptr;  // the session's own connection

 private:
  struct Delivery {
    bool is_job() const { return queue == job_queue; }

    std::string id, payload;
    std::string_view queue;
    bool is_claim;
    uint64_t arrives_ms;  // at bellhop's socket
    uint64_t handed_ms = never;
    size_t copies = 0, lost_confirms = 0;       // in a parked queue, or for a retry
    bool is_acked = false, is_settled = false;  // by the consumer, and at the broker
  };
  using Channel = std::map<uint64_t, Delivery>;  // by tag

  Delivery* latest_of(const Message& message);
  bool is_temporary(const Delivery& delivery) const;
  bool is_reply(const Delivery& delivery) const { return !delivery.is_job() && is_temporary(delivery); }
  uint64_t ready_ms(const Delivery& delivery) const;
  uint64_t end_ms() const;
  bool was_drained() const { return sidecar_.was_draining(0, never); }
  bool has_met_alarm() const;
  bool has_outlived_client() const;
  bool is_behind_claim(const Channel& channel, uint64_t tag,
                       const std::function<bool(const Delivery&)>& is_such) const;
  bool is_lost_with_broker(const Channel& channel, uint64_t tag) const;
  bool is_lost_behind_job(const Channel& channel, uint64_t tag) const;
  bool is_lost_at_close(const Channel& channel, uint64_t tag) const;
  bool is_lost_at_timeout(const Channel& channel, uint64_t tag) const;
  void judge_wait(const Channel& channel, uint64_t tag);
  void judge_no_ack(const Channel& channel, uint64_t tag);
  void judge_cancel(const Channel& channel);
  void judge_close_ok();

  Clock& clock_;
  const Store& store_;
  Sidecar& sidecar_;
  const Plan& plan_;
  Times& times_;
  std::map<uint16_t, Channel> channels_;
};

}  // namespace bellhop::test::model::ending
