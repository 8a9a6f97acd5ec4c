#include "daemon/amqp10/joined_acks.h"

#include <map>
#include <random>
#include <set>

#include "proto/frame.h"
#include "test/support/catch.h"

namespace bellhop::amqp10 {

namespace {

using UnsettledTags = std::map<uint16_t, std::set<uint64_t>>;  // by channel
using AckedTags = std::vector<std::pair<uint16_t, uint64_t>>;

// As the relay reads them. Returns the number of frames.
size_t apply_acks(Bytes frames, UnsettledTags& unsettled, AckedTags& acked) {
  size_t count = 0;
  for (; !frames.empty(); ++count) {
    const proto::Frame frame = proto::take_frame(frames);
    const proto::Settle ack = proto::decode_settle(frame.payload).value();
    std::erase_if(unsettled[frame.channel], [&](uint64_t tag) {
      const bool is_covered = ack.multiple ? tag <= ack.delivery_tag : tag == ack.delivery_tag;
      if (is_covered) acked.emplace_back(frame.channel, tag);
      return is_covered;
    });
  }
  return count;
}

}  // namespace

TEST_CASE("joined acks settle the tags of the single ones, in their order", "[amqp10]") {
  size_t frames = 0, singles = 0;
  for (unsigned seed = 1; seed <= 200; ++seed) {
    std::mt19937 random(seed);
    UnsettledTags unsettled;
    for (uint64_t tag = 1; tag <= 40; ++tag) unsettled[1].insert(tag);
    unsettled[2] = unsettled[1];
    JoinedAcks acks;
    Buffer out;
    for (int batch = 0; batch < 8; ++batch) {
      AckedTags wanted, acked;
      for (auto& [channel, tags] : unsettled) {
        const uint64_t oldest = tags.empty() ? 0 : *tags.begin();
        for (const uint64_t tag : tags) {
          if (random() % 8 == 0) break;
          if (random() % 12 == 0) continue;
          acks.put(out, channel, tag, [&] { return tag == oldest; });
          wanted.emplace_back(channel, tag);
        }
      }
      frames += apply_acks(out, unsettled, acked);
      singles += wanted.size();
      INFO("seed " << seed << ", batch " << batch);
      REQUIRE(acked == wanted);
      out.clear();
      acks.end_run();
    }
  }
  CHECK(frames < singles * 2 / 3);
}

}  // namespace bellhop::amqp10
