#include "daemon/proxy/channel/redelivered_tags.h"

#include <algorithm>

namespace bellhop {

// The oldest stay. Behind a large prefetch, a newer one would be evicted before its worker got to it.
void RedeliveredTags::add(const TagWindow& tags, uint64_t tag, const std::string& queue) {
  std::erase_if(watched_, [&tags](const Redelivery& each) {
    return tags.owner(each.tag) == TagWindow::Owner::settled;
  });
  if (watched_.size() < count_max) watched_.push_back({tag, queue, std::chrono::steady_clock::now()});
}

std::vector<RedeliveredTags::Redelivery> RedeliveredTags::take_rounds(const TagWindow& tags, uint64_t tag,
                                                                      bool multiple) {
  const auto is_requeued = [&](const Redelivery& each) {
    const bool is_covered = multiple ? tag == 0 || each.tag <= tag : each.tag == tag;
    return is_covered && tags.owner(each.tag) == TagWindow::Owner::client;
  };
  std::vector<Redelivery> rounds;
  for (;;) {
    const auto found = std::ranges::find_if(watched_, is_requeued);
    if (found == watched_.end()) return rounds;
    const std::string& queue = rounds.emplace_back(*found).queue;
    std::erase_if(watched_, [&queue](const Redelivery& each) { return each.queue == queue; });
  }
}

}  // namespace bellhop
