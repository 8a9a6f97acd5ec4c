#include "daemon/amqp10/id_map.h"

#include <map>
#include <random>

#include "test/support/catch.h"

namespace bellhop::amqp10 {

TEST_CASE("an id map agrees with std::map under random use") {
  std::minstd_rand random(1);
  IdMap<uint64_t> ids;
  std::map<uint64_t, uint64_t> expected;
  uint64_t next = 0;
  for (int step = 0; step < 5000; ++step) {
    next += 1 + random() % 8 / 7;
    ids.add(next, next * 3);
    expected[next] = next * 3;
    const uint64_t first = next - random() % std::min<uint64_t>(next, 100), last = first + random() % 4;
    std::vector<uint64_t> swept, covered;
    ids.sweep(first, last, [&](uint64_t id, uint64_t) {
      swept.push_back(id);
      return id % 97 != 0;
    });
    for (auto each = expected.lower_bound(first); each != expected.upper_bound(last); ++each)
      covered.push_back(each->first);
    REQUIRE(swept == covered);
    for (const uint64_t id : covered) {
      if (id % 97 != 0) expected.erase(id);
    }
    const uint64_t asked = random() % (next + 2);
    const uint64_t* const found = ids.find(asked);
    REQUIRE((found != nullptr) == expected.contains(asked));
    if (found != nullptr) REQUIRE(*found == asked * 3);
    REQUIRE(ids.size() == expected.size());
  }
}

}  // namespace bellhop::amqp10
