// What a story's neighbour (neighbour.h) was asked to do, and what it has done and seen.
#pragma once

#include "test/unit/daemon/proxy/stories/client.h"

namespace bellhop::test::model {

// What a story's traits ask of the neighbour, and what they do to it.
struct NeighbourPlan {
  bool has_bulky_events = false, has_bulky_news = false, has_oversized_events = false;
  bool never_confirms = false, has_no_spare_channel = false, has_no_spare_connection = false;
  bool has_backlog = false;              // of news, which it reads slowly
  bool recovers = false;                 // on the channel of its news, which is never redelivered
  std::optional<uint64_t> leaves_at_ms;  // it closes its connection, and opens another
  std::optional<uint64_t> burst_at_ms;   // many small events behind one that needs the store
  std::optional<std::pair<uint64_t, uint64_t>> pause_ms;  // from when, and how long, it does not read

  bool has_prompt_late_publishes = false;  // nothing keeps them beyond the hold of new connections
  bool lacks_second_connection = false, has_little_memory = false;
};

struct NeighbourRecord {
  static constexpr const char* user = "neighbour";
  static constexpr size_t oversized_bytes = size_t{50} << 10;
  static std::string id_of(size_t event_index) { return "e" + std::to_string(event_index); }

  struct Life {  // of one connection
    std::optional<Client> client;
    size_t first_event = 0;
    bool is_closed_by_client = false;
    uint16_t channel_close_code = 0;
    uint64_t ended_ms = UINT64_MAX;  // when it could first have heard of the end
  };
  struct Event {
    std::string body;
    const Life* life;
    uint64_t sent_ms;
    bool needs_store;
    uint32_t outcome = 0;
  };
  struct News {  // that the broker has sent and forgotten
    std::string name;
    const Broker::Peer* peer;
    uint64_t sent_ms, arrives_ms;
    bool is_claim;
  };

  bool confirms = false;
  std::list<Life> lives{};
  std::vector<Event> events{};
  std::vector<News> news{};
  std::multiset<std::string> arrived{}, repeatable{}, unparked{};
  uint64_t paused_ms = UINT64_MAX, resumed_ms = 0;
  size_t misdirected = SIZE_MAX;  // the event that goes to a missing exchange
};

// At the story's end: each event and each piece of news has arrived once, or an incident has hit that very
// message. Takes them out of the broker's queues.
void judge_neighbour(Clock& clock, const Store& store, Sidecar& sidecar, const NeighbourPlan& plan,
                     NeighbourRecord& record);

}  // namespace bellhop::test::model
