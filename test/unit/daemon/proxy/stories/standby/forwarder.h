// A simple forwarder. It makes the required and the owed declarations, and hands one lane's messages to the
// broker's queues without a connection. It loses no confirm, so any repeat is the standby's. It tries no
// message twice, because a session cannot tell a refused message that waits from one that is set aside:
// neither keeps the lane in use.
#pragma once

#include "test/unit/daemon/proxy/stories/standby/memory_spool.h"

namespace bellhop::test::model::spooling {

class SimpleForwarder {
 public:
  struct Speed {
    uint64_t round_ms = 5;
    size_t batch_max = SIZE_MAX;
  };

  // All outlive it.
  SimpleForwarder(Clock& clock, Broker& broker, Topology& topology, MemorySpool& spool,
                  MemorySpool::Lane& lane, Ledger& ledger, const Speed& speed)
      : clock_(clock),
        broker_(broker),
        topology_(topology),
        spool_(spool),
        lane_(lane),
        ledger_(ledger),
        speed_(speed) {
    lane.on_waiting = [this] { plan_round(); };
  }

 private:
  bool has_broker() const {
    return !broker_.is_away() && !broker_.has_alarm() &&
           !(lane_.record.is_late && clock_.now_ms < ledger_.recovered_ms + 500);
  }
  bool is_always() const { return ledger_.is_always && !lane_.record.is_for_guests; }
  const std::string& vhost() const { return lane_.record.vhost; }
  void plan_round() {
    if (is_planned_) return;
    const size_t count = has_broker() ? std::min(speed_.batch_max, lane_.waiting.size()) : 0;
    lane_.pacer.turn(count != 0 && !is_always(), clock_.now_ms);
    if (!has_broker()) lane_.flows_until_ms = 0;
    const bool owes = spool_.broker_memory().owes(vhost());
    if (lane_.waiting.empty() && !owes) return release_soon();
    // An alarm stops no declaration.
    const bool has_work = count != 0 || (owes && !broker_.is_away());
    is_planned_ = true;
    clock_.after(has_work ? speed_.round_ms : 1 + clock_.below(1000), [this, count, has_work] {
      is_planned_ = false;
      if (has_work && !broker_.is_away()) declare();
      if (count != 0 && has_broker()) forward(count);
      plan_round();
    });
  }
  void declare() {
    BrokerMemory& memory = spool_.broker_memory();
    if (!lane_.waiting.empty()) {
      version_ = memory.required_version(vhost());
      const DeclarationList required = memory.required(vhost());
      for (const proto::TopologyMethod& each : required.all()) topology_.apply(each);
    }
    const DeclarationList owed = memory.owed(vhost());
    for (const proto::TopologyMethod& each : owed.all()) topology_.apply(each);
    if (!owed.all().empty()) clock_.note("  forwarder: makes the owed declarations");
    memory.note_made(vhost(), owed);
  }
  void forward(size_t count) {
    if (!is_always()) lane_.flows_until_ms = clock_.now_ms + ConfirmPacer::wait_ms_max;
    for (size_t at = 0; at < count; ++at) {
      const Message& message = lane_.waiting[at];
      const std::string queue = topology_.queue_of(message);
      const bool is_taken = queue != Topology::no_queue && queue != Broker::crowded_queue;
      clock_.note("  forwarder: " + message.id() + " for " + queue);
      is_taken ? ledger_.on_routed(message, queue, nullptr) : ledger_.on_refused(message, nullptr);
      const bool is_set_aside = !is_taken && (message.is_mandatory || queue == Broker::crowded_queue);
      ledger_.of(message).in_spool =
          is_set_aside ? PublishRecord::InSpool::set_aside : PublishRecord::InSpool::forwarded;
    }
    lane_.remove(count);
  }
  // The product's forwarder does so when its connection ends.
  void release_soon() {
    clock_.set_timer(clock_.below(1000), [this] {
      if (spool_.is_empty(vhost())) spool_.broker_memory().release(vhost(), version_);
    });
  }

  Clock& clock_;
  Broker& broker_;
  Topology& topology_;
  MemorySpool& spool_;
  MemorySpool::Lane& lane_;
  Ledger& ledger_;
  const Speed& speed_;
  uint64_t version_ = 0;  // of the declarations that it has made
  bool is_planned_ = false;
};

}  // namespace bellhop::test::model::spooling
