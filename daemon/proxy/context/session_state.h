// SessionState: the plain facts of one session that its parts read. What the handshake agreed on, and how far
// the session's end has come. The handshake and the lifecycle write them, but for the books that are
// noted here (queues, made ids). No part is reached from here.
// One thread (the session's).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "daemon/os/random_bytes.h"
#include "daemon/pipeline/park.h"
#include "daemon/proxy/context/client_facts.h"
#include "daemon/proxy/context/local_link.h"
#include "daemon/proxy/context/shared.h"
#include "daemon/proxy/context/standby_link.h"
#include "proto/frame.h"
#include "proto/uuid.h"

namespace bellhop {

struct SessionState {
  SessionState(Shared& all, uint64_t id, Door door, std::string peer, ClientKind kind = ClientKind::amqp091)
      : shared(all),
        snapshot(all.current.get()),
        session_id(id),
        client(client_facts_of(kind)),
        meter(*all.meter, id, door, std::move(peer)),
        uuids(random_bytes),
        events(all, meter, id, vhost) {
    events.service = config().service;
  }
  SessionState(const SessionState&) = delete;
  SessionState& operator=(const SessionState&) = delete;

  LogFields who(std::initializer_list<LogField> more = {}) const { return events.who(more); }

  Shared& shared;
  // Changes between two turns only, once the handshake is done (session.cpp).
  std::shared_ptr<const Snapshot> snapshot;
  const config::Config& config() const { return *snapshot->config; }
  const uint64_t session_id;
  ClientFacts client;                // it never changes, except in tests
  std::shared_ptr<LocalLink> local;  // null unless client.gets_reports
  // The session carries the receives and leases of many HTTP clients. None of them may wait for another.
  bool serves_queue() const { return client.gets_reports && local->serves_queue(); }
  std::shared_ptr<const InputInbox> inbox;    // the relay's; it stands for the session in the index
  StandbyLink standby;                        // unused without a spool
  mutable ByTag<PublishResult> nack_reasons;  // by confirm tag; only if client.gets_nack_reasons
  void explain_nack(uint16_t channel, uint64_t tag, uint16_t code, const std::string& text) const {
    if (client.gets_nack_reasons) nack_reasons.put(channel, tag, {Published::refused, code, text});
  }
  mutable SessionMeter meter;  // counting changes nothing for anybody
  proto::UuidGenerator uuids;
  Quota remembered{uint64_t{8} << 20};  // of shared.remembered

  // Set by the handshake.
  uint32_t frame_bytes_max = proto::frame_min_bytes;  // the client's choice: to it and from it
  // The broker's own limit, never less: what bellhop itself sends may need it (docs/internals/decisions.md,
  // "The broker's leg has the broker's frame_max").
  uint32_t broker_frame_bytes_max = proto::frame_min_bytes;
  // A larger body may come in frames that the client does not take. With equal limits there is none.
  uint64_t relayed_body_bytes_max = ~uint64_t{0};
  uint16_t client_channel_max = 0;
  uint16_t private_channel_id = 0;  // 0: there is none
  std::string vhost;                // at the broker
  bool may_be_celery = false;       // by the library that the client announces
  std::pair<int, int> broker_version{0, 0};
  // Its starts and copies may reach an AMQP 1.0 worker (proto/amqp10/carried_fields.h).
  bool carries_headers() const { return !client.has_message_views && broker_version.first >= 4; }
  std::string broker_user;  // empty: not known (another mechanism than PLAIN or AMQPLAIN was passed on)
  uint64_t login_id = 0;    // equal in sessions with the same login; 0: bellhop's own
  RepublishOn private_channel() const { return {private_channel_id, broker_user, broker_frame_bytes_max}; }
  bool has_own_login = false;  // bellhop is that user; else the client is, and the broker decides what it may
  // Virtual host and user, whichever node the session has reached.
  std::string login_name() const { return vhost + '\0' + (has_own_login ? "" : broker_user); }

  // That the broker has let this connection declare, under names of the client's. A queue that the broker
  // named is parked like an exclusive one by its name. Nothing tells of an auto-delete queue's end, so old
  // ones are forgotten unless a consumer shares their value, which is their number.
  std::map<std::string, std::shared_ptr<const uint64_t>> exclusive_queues;
  uint64_t exclusive_count = 0;
  void note_exclusive(const std::string& queue) {
    constexpr uint64_t recent_count = 1024;
    if (queue.starts_with("amq.") || exclusive_queues.contains(queue)) return;
    exclusive_queues[queue] = std::make_shared<uint64_t>(++exclusive_count);
    if (exclusive_count % recent_count != 0) return;
    std::erase_if(exclusive_queues, [this](const auto& each) {
      return each.second.use_count() == 1 && *each.second + recent_count <= exclusive_count;
    });
  }
  std::string parked_queue_for(const std::string& queue) const {
    return parked_queue_of(queue, exclusive_queues.contains(queue));
  }
  // A *temporary* queue is exclusive, auto-delete or expires. Any connection may consume one that another has
  // declared.
  void note_declared(const proto::QueueDeclare& declared) const {
    if (declared.passive || declared.queue.empty()) return;
    const uint64_t hash = queue_hash(declared.queue);
    declared.exclusive || declared.auto_delete || declared.expires ? shared.temporary_queues.add(hash)
                                                                   : shared.temporary_queues.remove(hash);
    declared.auto_delete ? shared.auto_delete_queues.add(hash) : shared.auto_delete_queues.remove(hash);
  }
  uint64_t queue_hash(const std::string& queue) const {
    return std::hash<std::string>{}(vhost + '\0' + queue);
  }
  // Its hash, or 0 for a queue that is not known to be temporary.
  uint64_t temporary_queue(const std::string& queue) const {
    const uint64_t hash = queue_hash(queue);
    return shared.temporary_queues.has(hash) ? hash : 0;
  }
  // Whether a drain still serves that temporary_queue(), because a handler may await a reply there.
  bool serves_replies_from(uint64_t temporary) const {
    return temporary != 0 && is_draining() && serves(temporary).temporary_consumers;
  }
  // Steps with `payload: read` or `none` whose payload went to a client that cannot name it by bellhop-ack.
  std::set<std::string> queues_read_without_ack;

  // The numbers of the channels with confirms or transactions. A dropped publish may outlive its Channel.
  std::set<uint16_t> answered_channels;

  bool has_broker = false;  // logged in; with a spool a session goes on without
  bool is_blocked = false;  // by a broker alarm

  EndPhase phase = EndPhase::serving;
  // `temporary` is the temporary_queue() for which Served::temporary_consumers is wanted.
  Served serves(uint64_t temporary = 0) const;
  // The opposite of serves().consumers, for the path of every delivery.
  bool deliveries_stopped() const { return phase != EndPhase::serving; }
  // The client's close, or one that bellhop has decided on, waits for something. Only rule 20 of
  // end/end_rules.h applies meanwhile: the phase `leaving` would also give up held hops and copies.
  bool is_close_decided = false;
  bool withholds_jobs() const { return deliveries_stopped() || is_close_decided; }
  // The process is shutting down. An orphan may be stopped without that.
  bool is_draining() const {
    return phase >= EndPhase::awaiting_handlers && shared.drain.phase != EndPhase::serving;
  }
  // Of deliveries that no broker would send again: whether the client was ever handed one, and how many since
  // a tick last found its socket read empty.
  bool had_no_ack = false;
  uint64_t unread_no_ack = 0;
  bool parks_no_ack = false;  // its consumer was too slow for the drain
  // A payload is on its way to failed_store, or has just arrived: the waits of a close do not run out.
  mutable bool is_copying_payload = false;
  bool client_gone = false;  // the client's socket ended: nothing more goes there
  bool ending = false;       // a connection.close is on its way down or up: client frames are dropped
  bool closing = false;      // the connection's close waits for the returns that are being restored

  MessageEvents events;
  bool outlives_broker = false;  // its broker has gone, and it stays for its unsent publishes
};

}  // namespace bellhop
