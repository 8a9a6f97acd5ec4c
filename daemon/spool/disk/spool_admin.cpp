#include "daemon/spool/disk/spool_admin.h"

#include <algorithm>

#include "proto/content_header.h"

namespace bellhop {

constexpr size_t page_max = 1000;

std::vector<LogEntry> SpoolAdmin::entries(SpoolFiles& files, const SpoolSelection& which, uint64_t after_id,
                                          size_t count) const {
  if (which.id) {
    if (*which.id <= after_id) return {};
    after_id = *which.id - 1;
    count = 1;
  }
  std::vector<LogEntry> out;
  for (const DiskLane* lane : spool_.lanes()) {
    if (which.vhost && *which.vhost != lane->vhost) continue;
    for (const bool is_set_aside : {false, true}) {
      if (which.is_set_aside && *which.is_set_aside != is_set_aside) continue;
      for (LogEntry& entry : files.read(lane->name, is_set_aside, after_id, count)) {
        if (!which.id || entry.id == *which.id) out.push_back(std::move(entry));
      }
    }
  }
  std::sort(out.begin(), out.end(), [](const LogEntry& a, const LogEntry& b) { return a.id < b.id; });
  if (out.size() > count) out.resize(count);
  return out;
}

Result<std::vector<SpoolEntry>> SpoolAdmin::list(const SpoolSelection& which, uint64_t after_id, size_t count,
                                                 PayloadSize payload_size) {
  std::vector<SpoolEntry> out;
  const auto read = disk_.run(Kind::read, [&](SpoolFiles& files) {
    const uint64_t now_ms = spool_.now_ms();
    for (LogEntry& entry : entries(files, which, after_id, std::min(count, page_max))) {
      SpoolEntry shown;
      const auto publish = files.message_without_body(entry.id, shown.body_bytes);
      if (!publish) continue;
      shown.payload_bytes =
          payload_size != nullptr ? payload_size(publish->header, shown.body_bytes) : shown.body_bytes;
      shown.id = entry.id;
      const DiskLane& lane = spool_.lane(entry.vhost);
      shown.vhost = lane.vhost;
      shown.upload_route = lane.route;
      if (publish->local) {
        shown.local_store = publish->local->store;
        shown.payload_bytes = publish->local->bytes;
      }
      shown.exchange = publish->exchange;
      shown.routing_key = publish->routing_key;
      if (const auto header = proto::decode_content_header(publish->header))
        shown.message_id = header.value().text(proto::message_id);
      shown.accepted_ms = entry.accepted_ms;
      shown.age_ms = now_ms - std::min(now_ms, entry.spooled_ms);
      shown.is_set_aside = entry.is_set_aside;
      shown.is_damaged = entry.is_set_aside_as_damaged();
      shown.reason = std::move(entry.reason);
      out.push_back(std::move(shown));
    }
  });
  if (!read) return Error{read.error()};
  return out;
}

Result<std::optional<StoredMessage>> SpoolAdmin::message(uint64_t id) {
  std::optional<StoredMessage> out;
  const auto read = disk_.run(Kind::read, [&](SpoolFiles& files) { out = files.message(id); });
  if (!read) return Error{read.error()};
  return out;
}

Result<uint64_t> SpoolAdmin::change_all(Kind kind, const SpoolSelection& which, const Work& work) {
  uint64_t changed = 0, after_id = 0;
  std::optional<uint64_t> last_id;  // what comes meanwhile is not meant
  while (true) {
    std::vector<std::pair<DiskLane*, Change>> changes;
    uint64_t damaged = 0;  // of the changed ones
    const uint64_t page_after_id = after_id;
    const auto change_page = [&](SpoolFiles& files) {
      if (!last_id) last_id = spool_.shared_.next_id - 1;
      for (const LogEntry& entry : entries(files, which, after_id, page_max)) {
        if (entry.id > *last_id) break;
        after_id = entry.id;
        const auto change = work(files, entry);
        if (!change) continue;
        changes.emplace_back(&spool_.lane(entry.vhost), *change);
        if (entry.is_set_aside_as_damaged()) ++damaged;
      }
    };
    const auto done = disk_.run(kind, change_page, [&](const Result<void>& outcome) {
      if (!outcome && kind == Kind::write) return;  // what a read removed is gone all the same
      spool_.shared_.damaged -= damaged;
      for (const auto& [lane, change] : changes) lane->count_command(change);
    });
    if (!done) return Error{done.error()};
    if (kind == Kind::read && !changes.empty()) {
      for (DiskLane* lane : spool_.lanes()) lane->find_oldest_soon();
      if (auto deleted = disk_.run(Kind::write, &SpoolFiles::clean); !deleted)
        return Error{deleted.error() + "; what was dropped may be back after a restart"};
    }
    if (after_id == page_after_id) return changed;
    changed += changes.size();
  }
}

Result<uint64_t> SpoolAdmin::retry(const SpoolSelection& which, uint64_t* damaged) {
  if (which.is_set_aside == false) return uint64_t{0};
  SpoolSelection set_aside = which;
  set_aside.is_set_aside = true;
  const auto put_back = [this, damaged](SpoolFiles& files, const LogEntry& entry) -> std::optional<Change> {
    // Any other message keeps its checksum, and its lane verifies it.
    if (entry.is_set_aside_as_damaged()) {
      if (const auto stored = files.message(entry.id); !stored || stored->is_damaged) {
        if (damaged != nullptr) ++*damaged;
        return std::nullopt;
      }
    }
    LogEntry changed = entry;
    changed.id = spool_.shared_.next_id++;
    changed.is_set_aside = false;
    changed.reason.clear();
    changed.spooled_ms = spool_.now_ms();  // or it would be too old again
    files.change(entry, changed);
    const auto bytes = static_cast<int64_t>(entry.bytes);
    return Change{1, bytes, -1, -bytes};
  };
  return change_all(Kind::write, set_aside, put_back);
}

Result<uint64_t> SpoolAdmin::drop(const SpoolSelection& which) {
  std::vector<std::string> local_keys;
  auto dropped = change_all(Kind::read, which, [&local_keys](SpoolFiles& files, const LogEntry& entry) {
    if (auto local = files.local_payload(entry.id)) local_keys.push_back(std::move(local->key));
    files.remove(entry);
    const auto bytes = static_cast<int64_t>(entry.bytes);
    return entry.is_set_aside ? Change{0, 0, -1, -bytes} : Change{-1, -bytes};
  });
  // After an error the messages may be back at the next start, which removes the files of the others.
  if (!dropped) local_keys.clear();
  for (const std::string& key : local_keys) spool_.payloads().remove(key);
  for (const DiskLane* lane : spool_.lanes()) {
    if (lane->parent != nullptr) continue;
    const uint64_t version = spool_.broker_memory_.required_version(lane->vhost);
    if (lane->counts.is_empty()) spool_.broker_memory_.release(lane->vhost, version);
  }
  return dropped;
}

}  // namespace bellhop
