#include "daemon/spool/upload_queue.h"

#include <utility>

namespace bellhop {

namespace {

constexpr size_t upload_page_max = 1024;
constexpr int64_t moved_bytes_max = int64_t{4} << 20;

}  // namespace

Result<UploadQueue::Page> UploadQueue::read_payloads(uint64_t after_id) const {
  constexpr size_t payloads_max = 128;
  Page page;
  const auto read = lane_.shared_.disk->run(GroupCommit::Kind::read, [&](SpoolFiles& files) {
    for (const LogEntry& entry : files.read(lane_.name, false, after_id, upload_page_max)) {
      page.last_id = entry.id;
      if (auto payload = files.local_payload(entry.id)) page.payloads.emplace(entry.id, std::move(*payload));
      if (page.payloads.size() == payloads_max) return;
    }
  });
  if (!read) return Error{read.error()};
  return page;
}

Result<UploadQueue::Moved> UploadQueue::move_to_lane(const Rewrite& rewrite) const {
  DiskLane& target = *lane_.parent;
  Moved moved;
  DiskLane::Change left, entered;
  uint64_t oldest_ms = 0;
  const auto move = [&](SpoolFiles& files) {
    const std::vector<LogEntry> entries =
        files.read(lane_.name, false, lane_.none_waits_to_id_, upload_page_max);
    for (const LogEntry& entry : entries) {
      auto publish = files.message(entry.id);
      // A read that fails may have missed that the payload is local.
      if (!publish || files.has_failed_read() || (publish->local && !rewrite(entry.id, *publish))) return;
      publish->local.reset();
      LogEntry changed = entry;
      changed.id = lane_.shared_.next_id++;
      changed.vhost = target.name;
      changed.bytes = spooled_bytes(*publish);
      files.replace(entry, changed, *publish);
      if (moved.ids.empty()) oldest_ms = entry.spooled_ms;
      moved.ids.push_back(entry.id);
      left.add(false, -1, -static_cast<int64_t>(entry.bytes));
      entered.add(false, 1, static_cast<int64_t>(changed.bytes));
      moved.has_more = moved.ids.size() == upload_page_max || entered.waiting_bytes >= moved_bytes_max;
      if (moved.has_more) return;
    }
  };
  const auto done = lane_.shared_.disk->run(GroupCommit::Kind::write, move, [&](const Result<void>& outcome) {
    if (!outcome || moved.ids.empty()) return;
    if (target.waiting == 0) target.oldest_spooled_ms = oldest_ms;
    target.apply(entered);
    lane_.apply(left);
    target.notify_watcher();
  });
  if (!done) return Error{done.error()};
  lane_.find_oldest_soon();
  return moved;
}

}  // namespace bellhop
