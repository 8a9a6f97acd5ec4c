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
  const size_t hash = std::hash<std::string_view>{}(consumer_tag);
  auto other = others_.begin();
  for (const uint64_t tag : tags.unsettled()) {
    while (other != others_.end() && other->tag < tag) ++other;
    const bool is_other = other != others_.end() && other->tag == tag;
    if (is_other ? other->consumer_hash == hash : consumer_tag == first_consumer_)
      revoked_.emplace(tag, queue);
  }
}

const std::string* RevokedTags::queue_of(uint64_t tag) const {
  const auto found = revoked_.find(tag);
  return found == revoked_.end() ? nullptr : &found->second;
}

}  // namespace bellhop
