// Shared: what all sessions of the process share. Outlives every session.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "daemon/base/arena.h"
#include "daemon/base/buffer_pool.h"
#include "daemon/base/quota.h"
#include "daemon/base/recent_hashes.h"
#include "daemon/broker/broker_nodes.h"
#include "daemon/broker/current_control.h"
#include "daemon/proxy/context/itinerary_inputs.h"
#include "daemon/proxy/context/kept_body.h"
#include "daemon/proxy/context/late_senders.h"
#include "daemon/proxy/context/session_memory.h"
#include "daemon/proxy/context/snapshot.h"
#include "daemon/proxy/context/spill_file.h"
#include "daemon/proxy/context/store_places.h"
#include "daemon/proxy/context/working_handlers.h"
#include "daemon/proxy/end/end_phase.h"
#include "daemon/proxy/events/message_events.h"
#include "daemon/proxy/match/input_index.h"
#include "daemon/proxy/match/worker_habits.h"
#include "daemon/spool/spool.h"

namespace bellhop {

struct Shared : MessageOutlets {
  CurrentSnapshot current;
  // limits.inflight_bytes: of all bodies on their way. A session that finds it exceeded stops reading its own
  // socket until its own transfers give memory back, so no session has to wake another.
  std::unique_ptr<Quota> budget;
  SpillSpace spill;
  CopyTotals copies;
  RecentHashes suspects, bystanders, witnesses, timed_out;  // by Input::identity; see settle/lost_workers.h
  RecentHashes retrying_steps;    // the queues of which the log has said that they may need own_retries
  RecentHashes encrypted_inputs;  // see channel/encrypted_inputs.h
  RecentHashes temporary_queues, auto_delete_queues;  // see SessionState::note_declared()
  ItineraryInputs itinerary_inputs;
  InputIndex input_index;
  WorkerHabits habits;
  StorePlaces store_places;
  BrokerNodes nodes;
  LateSenders late_senders;
  std::shared_ptr<Spool> spool;                // null: none is configured
  std::shared_ptr<ClaimStore> local_payloads;  // in the spool's folder (uploads/local_store.h); may be null
  std::atomic<uint64_t> held_for_clients{0};   // bytes in all sessions' delivery queues
  Quota parks{uint64_t{64} << 20};       // what all sessions keep in memory of messages that are being parked
  Quota remembered{uint64_t{32} << 20};  // what all sessions remember of publishes that may come back
  Quota wide_reads{uint64_t{2} << 20};   // the read buffers of clients that send large batches
  Arena unpacked{size_t{32} << 20};      // payloads that were decrypted or inflated, until they are sent
  // limits.inflight_bytes: of hops that are collected, until they are whole.
  std::unique_ptr<Quota> hop_bodies;
  // limits.inflight_bytes: of large spoolable publishes, until the broker or the disk has them.
  Quota spoolable_bodies{0};
  // For publish/inline_fallbacks.h: limits.inflight_bytes of bodies in memory, the rest on disk, and the
  // number of those that may be read back at a time.
  Quota spare_bodies{0};
  BodyScratch spare_scratch{"the scratch files of claim_check.inline_fallback are full"};
  Quota loaded_spares{2};
  Quota size_trials{1};  // see publish/size_trial.h
  BufferPool spare_blocks{size_t{32} << 20};
  CurrentControl control;
  Quota tracked_starts{uint64_t{16} << 20};  // the events of starts that wait for the broker's answer
  // AMQP 1.0 messages that are not whole yet, or wait for a client's window: in memory, and beyond that.
  Quota collected{uint64_t{32} << 20};
  BodyScratch scratch{"the scratch files of AMQP 1.0 messages are full"};
  struct Drain {
    // The main thread sets these two. A drain may become late in any phase (end/end_rules.h).
    std::atomic<EndPhase> phase{EndPhase::serving};
    std::atomic<bool> is_late{false};
    WorkingHandlers handlers;
    std::atomic<uint64_t> writes{0};  // grows whenever a client has connected or published
  } drain;

  // At the start, and for each configuration that is read again.
  void limit_inflight(uint64_t bytes_max) {
    budget->set_bytes_max(bytes_max);
    hop_bodies->set_bytes_max(bytes_max);
    spoolable_bodies.set_bytes_max(bytes_max);
    spare_bodies.set_bytes_max(bytes_max);
  }
};

}  // namespace bellhop
