#include "daemon/proxy/channel/revoked_tags.h"

#include <algorithm>
#include <functional>

namespace bellhop {

void RevokedTags::note_other(const TagWindow& tags, uint64_t tag, std::string_view consumer_tag) {
  if (others_.size() == others_.capacity()) {
    constexpr size_t others_min = 16;
    std::erase_if(others_,
                  [&tags](const Other& each) { return tags.owner(each.tag) == TagWindow::Owner::settled; });
    others_.reserve(std::max(others_min, 2 * others_.size()));
  }
  others_.push_back({tag, std::hash<std::string_view>{}(consumer_tag)});
}

void RevokedTags::cancelled(const TagWindow& tags, std::string_view consumer_tag, const std::string& queue) {
  std::erase_if(revoked_,
                [&tags](const auto& each) { return tags.owner(each.first) == TagWindow::Owner::settled; });
  for (const uint64_t tag : tags.unsettled()) {
    if (is_of(tag, consumer_tag)) revoked_.emplace(tag, queue);
  }
}

bool RevokedTags::is_of(uint64_t tag, std::string_view consumer_tag) const {
  const auto other = std::ranges::lower_bound(others_, tag, {}, &Other::tag);
  if (other == others_.end() || other->tag != tag) return consumer_tag == first_consumer_;
  return other->consumer_hash == std::hash<std::string_view>{}(consumer_tag);
}

const std::string* RevokedTags::queue_of(uint64_t tag) const {
  const auto found = revoked_.find(tag);
  return found == revoked_.end() ? nullptr : &found->second;
}

}  // namespace bellhop
