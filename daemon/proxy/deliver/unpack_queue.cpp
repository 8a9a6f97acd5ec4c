#include "daemon/proxy/deliver/unpack_queue.h"

#include <utility>

#include "daemon/claims/unpacking_fetch.h"
#include "proto/claim_frame.h"

namespace bellhop {

namespace {
// Half the arena, so that one payload can be unpacked while another is sent.
constexpr uint64_t lent_payload_bytes_max = uint64_t{16} << 20;
}  // namespace

void UnpackQueue::add(const std::shared_ptr<Delivery>& delivery) {
  const ClaimContent& claim = *delivery->claim();
  const uint64_t size_bytes = claim.expected.size_bytes.value_or(0);
  if (size_bytes <= kept_payload_bytes_max || size_bytes > lent_payload_bytes_max ||
      !proto::marks_of(claim.key).any())
    return;
  const std::shared_ptr<FetchWatch>& watch = delivery->fetching()->watch;
  watch->offers_memory = true;
  fetches_.push_back({delivery, watch});
}

void UnpackQueue::serve() {
  bool is_next = true;
  for (auto fetch = fetches_.begin(); fetch != fetches_.end();) {
    const std::shared_ptr<Delivery> delivery = fetch->delivery.lock();
    // A store's thread may keep the watch of an attempt that has ended.
    const bool is_current = delivery != nullptr && delivery->fetching() != nullptr &&
                            delivery->fetching()->watch == fetch->watch.lock();
    Channel* const channel = is_current ? channels_.of(*delivery) : nullptr;
    if (channel == nullptr || resume(*channel, *delivery, is_next)) {
      fetch = fetches_.erase(fetch);
    } else {
      is_next = is_next && delivery->waits_for_store();
      ++fetch;
    }
  }
}

bool UnpackQueue::resume(Channel& channel, const Delivery& delivery, bool is_next) {
  FetchWatch& watch = *delivery.fetching()->watch;
  if (!watch.waits_for_memory()) return false;
  const DeliveryQueue& queue = channel.queue_of(delivery.kind());
  const bool may_wait =
      !queue.empty() && queue.front().get() != &delivery && !queue.front()->waits_for_store();
  if (may_wait && !is_next) return false;
  std::erase_if(lent_, [](const auto& block) { return block.expired(); });
  std::shared_ptr<uint8_t> block = arena_.take(static_cast<size_t>(*delivery.claim()->expected.size_bytes));
  if (block == nullptr && may_wait && !lent_.empty()) return false;
  if (block != nullptr) lent_.emplace_back(block);
  watch.offers_memory = false;
  std::exchange(watch.unpack, nullptr)(std::move(block));
  return true;
}

}  // namespace bellhop
