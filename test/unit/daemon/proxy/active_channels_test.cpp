// A turn visits the channels that have work, and no others (channel/channels.h).
#include "test/unit/daemon/proxy/settle/worker_rig.h"

namespace bellhop::test::active_channels {

using Ids = std::vector<uint16_t>;

namespace {

const char* const small_claims = "claim_check: { store: first, threshold: 10B, inline_fallback: 0 }\n";

Ids members_of(const Channels& channels, ChannelGroup group) {
  Ids ids;
  for (const Channel& channel : channels.read(group)) ids.push_back(channel.id);
  return ids;
}

Ids active_ids(const Rig& rig) {
  return members_of(rig.relay->channels(), ChannelGroup::active);
}

}  // namespace

TEST_CASE("a channel that is handed out is active until the turn ends", "[channels]") {
  Rig rig;
  Channels channels(*rig.memory, rig.state->meter);
  const Ids ids{1, 63, 64, 65, 128, 65534};
  for (const uint16_t id : ids) channels.open(id);
  CHECK(members_of(channels, ChannelGroup::active) == ids);
  channels.end_turn();
  CHECK(members_of(channels, ChannelGroup::all) == ids);
  CHECK(members_of(channels, ChannelGroup::active).empty());

  channels.find(65534);
  channels.find(64);
  channels.find(2);
  CHECK(members_of(channels, ChannelGroup::active) == Ids{64, 65534});
  CHECK(members_of(channels, ChannelGroup::with_inputs) == Ids{64, 65534});
  channels.end_turn();
  CHECK(members_of(channels, ChannelGroup::with_inputs).empty());

  for (Channel& channel : channels.visit(ChannelGroup::all, 65)) channel.confirm = true;
  CHECK(members_of(channels, ChannelGroup::active) == Ids{65, 128, 65534});
}

TEST_CASE("a walk meets the channels that become active ahead of it", "[channels]") {
  Rig rig;
  Channels channels(*rig.memory, rig.state->meter);
  for (const uint16_t id : Ids{1, 2, 3, 4}) channels.open(id);
  channels.end_turn();
  channels.find(2);
  channels.find(4);
  Ids visited;
  for (const Channel& channel : channels.visit(ChannelGroup::active)) {
    visited.push_back(channel.id);
    if (channel.id != 2) continue;
    channels.find(1);
    channels.find(3);
    channels.remove(2);
    channels.remove(4);
    channels.open(1000);
  }
  CHECK(visited == Ids{2, 3, 1000});
}

TEST_CASE("a channel is active during its upload, and not while it awaits the confirm", "[channels]") {
  Rig rig(small_claims);
  for (uint16_t id = 10; id <= 100; ++id) rig.open_with_confirms(id);
  CHECK(active_ids(rig).empty());
  rig.client(publish(70, "", "q", "0123456789"));
  CHECK(active_ids(rig) == Ids{70});
  rig.first->store(0, "key");
  rig.turn();
  rig.wait_ms(10);
  CHECK(active_ids(rig).empty());
  CHECK(members_of(rig.relay->channels(), ChannelGroup::unconfirmed) == Ids{70});
  CHECK(rig.relay->wait_reason(WaitDirection::publish) == WaitReason::confirm);
  rig.broker(ack(70, 1));
  CHECK(members_of(rig.relay->channels(), ChannelGroup::unconfirmed).empty());
  CHECK(rig.relay->wait_reason(WaitDirection::publish) == WaitReason::none);
}

TEST_CASE("a channel is active during its hop, and not while its worker works", "[channels]") {
  WorkerRig rig("advance: ack");
  rig.put_message("id");
  rig.start_worker();
  CHECK(active_ids(rig).empty());
  CHECK(members_of(rig.relay->channels(), ChannelGroup::with_inputs) == Ids{1});
  rig.holds_confirms = true;
  rig.acknowledge(1);
  CHECK(active_ids(rig) == Ids{1});
  rig.release_confirms();
  CHECK(rig.results.size() == 1);
  CHECK(members_of(rig.relay->channels(), ChannelGroup::with_inputs).empty());
}

TEST_CASE("a commit on a channel with a high number counts as a wait", "[channels]") {
  Rig rig;
  rig.open(100);
  rig.client(
      joined({method_frame(100, proto::method::tx_select), method_frame(100, proto::method::tx_commit)}));
  rig.wait_ms(10);
  CHECK(active_ids(rig).empty());
  CHECK(rig.relay->wait_reason(WaitDirection::publish) == WaitReason::confirm);
  rig.broker(method_frame(100, proto::method::tx_commit_ok));
  CHECK(rig.relay->wait_reason(WaitDirection::publish) == WaitReason::none);
}

}  // namespace bellhop::test::active_channels
