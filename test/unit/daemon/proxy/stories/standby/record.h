// What a story with a spool remembers of its outages, and of each connection, channel and publish.
#pragma once

#include "test/unit/daemon/proxy/stories/broker.h"

namespace bellhop::test::model::spooling {

inline constexpr uint64_t never = UINT64_MAX;
inline constexpr uint64_t connect_timeout_ms = 1000;
inline constexpr uint64_t request_wait_ms = 2000;  // with `spool.when: always`
inline constexpr size_t claim_threshold_bytes = 200;

class Outages {
 public:
  void add(uint64_t from_ms, uint64_t to_ms) { times_.emplace_back(from_ms, to_ms); }
  // Whether a session may have lacked a broker in that time. It needs a while to join the next one.
  bool overlap(uint64_t from_ms, uint64_t to_ms) const {
    constexpr uint64_t rejoin_ms = 2500;
    return std::ranges::any_of(
        times_, [&](const auto& each) { return each.first <= to_ms && from_ms <= each.second + rejoin_ms; });
  }

 private:
  std::vector<std::pair<uint64_t, uint64_t>> times_;
};

struct LaneRecord {
  std::string vhost;
  bool is_for_guests;
  bool is_late = false;  // its forwarder stands still until after the other lanes' recovery
};

// Times are those at which the client acts or hears.
struct ConnectionRecord {
  std::string name, vhost;
  uint64_t began_ms;
  uint64_t ended_ms = never;
  uint64_t unread_from_ms = never;  // bellhop had decided to close it
  uint64_t close_asked_ms = never;
  uint64_t spool_answered_ms = 0;  // for its latest publish
  uint64_t guest_bytes = 0;        // of the payloads that it has appended to the guests' lane
  bool is_blocked = false;         // its client has been told so
  bool was_killed = false, was_drained = false;
  bool was_closed_by_bellhop = false;
  bool has_refused_channel = false;
  bool may_need_broker = false;       // for a request, or for a publish that the spool does not take
  bool has_long_declaration = false;  // which bellhop does not remember
  bool takes_jobs = false;            // it has a consumer with acks
};

struct PublishRecord;

// From one channel.open to the channel's end.
struct ChannelRecord {
  ConnectionRecord* connection;
  std::vector<PublishRecord*> publishes{};
  uint64_t ended_ms = never;
  uint64_t last_ack_ms = 0;
  bool is_refused = false;     // the spool has refused a publish without confirms
  uint16_t close_code = 0;     // not 0: its client has heard that bellhop or the broker has closed it
  size_t passed_count = 0;     // of its publishes, up to the last that the session itself gave to a broker
  size_t arrived_counts[3]{};  // likewise up to the last first copy: of spooling routes, guests, and the rest
};

enum class Mode : uint8_t { plain, confirms, transactions };

struct PublishRecord {
  // `perhaps`: bellhop may lack the room for a copy, or give the copy up at another message's return.
  enum class Spools : uint8_t { no, yes, perhaps };
  enum class Outcome : uint8_t { none, acked, nacked, committing, committed };
  enum class InSpool : uint8_t { no, writing, waiting, forwarded, set_aside };
  struct Arrival {
    const Broker::Peer* link;  // null: by the forwarder
    uint64_t at_ms;
    std::string claim;  // empty: the body is the payload
  };

  bool is_on_disk() const { return in_spool == InSpool::waiting || in_spool == InSpool::set_aside; }
  bool is_safe() const { return !arrivals.empty() || is_on_disk(); }

  std::string id, payload;
  std::string queue;  // where it belongs
  Mode mode;
  Spools spools;
  bool is_mandatory;
  ChannelRecord* channel;
  uint64_t begun_ms, whole_ms;  // when its first frame and its last one reach bellhop's socket
  size_t number = 0;            // on its channel, from 1
  size_t place = 0;             // among all of the story, in the order of their writes

  bool may_stay_unread = false;    // by back-pressure, or behind a start whose exchange bellhop asks for
  bool may_be_guest = false;       // its route does not spool, but the spool takes it in an outage
  bool is_behind_request = false;  // the declaration of its queue has had no answer yet
  Outcome outcome = Outcome::none;
  uint64_t spool_answered_ms = never, outcome_ms = never;
  InSpool in_spool = InSpool::no;
  std::vector<Arrival> arrivals{};
  bool was_appended = false, met_full_spool = false, met_failed_flush = false;
  bool was_killed_unwritten = false;  // appended, but a kill came before the disk had it
  bool met_no_queue = false, met_full_queue = false, is_returned = false;
};

}  // namespace bellhop::test::model::spooling
