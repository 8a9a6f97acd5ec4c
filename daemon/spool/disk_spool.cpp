#include "daemon/spool/disk_spool.h"

#include <unistd.h>

#include <algorithm>
#include <limits>

#include "daemon/ops/log_line.h"

namespace bellhop {

namespace {

constexpr uint64_t nearly_full_percent = 90, roomy_percent = 75;

std::string host_name() {
  char name[256] = {};
  return ::gethostname(name, sizeof name - 1) == 0 ? name : "localhost";
}

}  // namespace

void DiskLane::append(std::vector<SpooledPublish> publishes, std::shared_ptr<Executor> executor,
                      std::function<void(Result<void>)> done) {
  spool.append(*this, std::move(publishes), std::move(executor), std::move(done));
}

Result<std::unique_ptr<DiskSpool>> DiskSpool::open(const config::Spool& config) {
  auto folder = SpoolFolder::open(config.path);
  if (!folder) return Error{folder.error()};
  std::unique_ptr<DiskSpool> out(new DiskSpool(config, std::move(folder.value())));
  auto files = SpoolFiles::open(config.path);
  if (!files) return Error{"spool " + files.error()};
  if (auto loaded = out->load(std::move(files.value())); !loaded) return Error{"spool " + loaded.error()};
  return out;
}

DiskSpool::DiskSpool(const config::Spool& config, SpoolFolder folder)
    : folder_(std::move(folder)), host_(host_name()), bytes_(std::numeric_limits<uint64_t>::max()) {
  bytes_.set_bytes_max(config.max_bytes);
}

DiskSpool::~DiskSpool() = default;

Result<void> DiskSpool::load(std::unique_ptr<SpoolFiles> files) {
  files->begin();
  SpoolFile::State state;
  if (SpoolFile* const newest = files->newest()) {
    state = newest->state();
    for (auto& [name, value] : newest->facts()) facts_[name] = std::move(value);
  }
  clock_.emplace(state.clock, SpoolClock::look_at_host());
  next_id_ = state.next_id;
  count_anew(*files);
  if (auto read = files->commit(); !read) return read;
  uint64_t waiting = 0, set_aside = 0;
  for (const DiskLane* lane : lanes()) {
    waiting += lane->waiting;
    set_aside += lane->set_aside;
  }
  if (!state.host.empty() && state.host != host_)
    log_warn("spool was written by another host, bellhop takes it over",
             {{"path", folder_.path()}, {"host", state.host}, {"waiting", waiting}});
  if (waiting + set_aside != 0)
    log_info("spool holds messages",
             {{"path", folder_.path()}, {"waiting", waiting}, {"set_aside", set_aside}});
  files->tell([this](SpoolFile& file) { begin_file(file); }, [this, all = files.get()] { count_anew(*all); });
  disk_ = std::make_unique<GroupCommit>(std::move(files));
  return {};
}

// Also when a file was lost meanwhile; then others may be on their way to the
// disk.
void DiskSpool::count_anew(SpoolFiles& files) {
  std::map<DiskLane*, Change> found;
  for (const LogCount& count : files.count()) {
    Change& change = found[&disk_lane(count.vhost)];
    (count.is_set_aside ? change.set_aside : change.waiting) += static_cast<int64_t>(count.messages);
    (count.is_set_aside ? change.set_aside_bytes : change.waiting_bytes) += static_cast<int64_t>(count.bytes);
  }
  for (DiskLane* lane : lanes()) {
    Change& change = found[lane];
    change.lane = lane;
    change.waiting -= static_cast<int64_t>(lane->waiting);
    change.waiting_bytes -= static_cast<int64_t>(lane->waiting_bytes);
    change.set_aside -= static_cast<int64_t>(lane->set_aside);
    change.set_aside_bytes -= static_cast<int64_t>(lane->set_aside_bytes);
    apply(change);
    for (const LogEntry& oldest : files.read(lane->vhost, false, 0, 1))
      lane->oldest_spooled_ms = oldest.spooled_ms;
  }
}

void DiskSpool::begin_file(SpoolFile& file) {
  note_state(file);
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& [name, value] : facts_) file.note_fact(name, value);
}

DiskLane& DiskSpool::disk_lane(const std::string& vhost) {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::unique_ptr<DiskLane>& lane = lanes_[vhost];
  if (lane == nullptr) lane = std::make_unique<DiskLane>(*this, vhost);
  return *lane;
}

std::vector<DiskLane*> DiskSpool::lanes() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::vector<DiskLane*> out;
  for (const auto& [vhost, lane] : lanes_) out.push_back(lane.get());
  return out;
}

// --- what comes ---

void DiskSpool::append(DiskLane& lane, std::vector<SpooledPublish> publishes,
                       std::shared_ptr<Executor> executor, std::function<void(Result<void>)> done) {
  Change change{&lane, static_cast<int64_t>(publishes.size())};
  for (const SpooledPublish& each : publishes)
    change.waiting_bytes += static_cast<int64_t>(MessageStore::bytes_of(each));
  const auto bytes = static_cast<uint64_t>(change.waiting_bytes);
  if (!bytes_.take(bytes)) {
    executor->post([done = std::move(done), most = bytes_.bytes_max()] {
      done(Error{std::string(spool_is_full) + ": spool.max_bytes is " + std::to_string(most) + " bytes"});
    });
    return;
  }
  look_at_room();
  lane.unsent += publishes.size();
  disk_->post(
      [this, &lane, publishes = std::move(publishes)](SpoolFiles& files) {
        LogEntry entry;
        entry.vhost = lane.vhost;
        entry.accepted_ms = SpoolClock::unix_ms();
        entry.spooled_ms = clock_->now_ms();
        for (const SpooledPublish& each : publishes) {
          entry.id = next_id_++;
          entry.bytes = MessageStore::bytes_of(each);
          files.put(entry, each);
        }
        if (SpoolFile* const newest = files.newest()) note_state(*newest);
      },
      [this, change, executor = std::move(executor), done = std::move(done)](const Result<void>& outcome) {
        if (outcome) {
          if (change.lane->waiting == 0) change.lane->oldest_spooled_ms = clock_->now_ms();
          count(change);
          tell_more_waits(*change.lane);
        } else {
          change.lane->unsent -= static_cast<uint64_t>(change.waiting);
          bytes_.give_back(static_cast<uint64_t>(change.waiting_bytes));
          look_at_room();
        }
        executor->post([done, outcome] { done(outcome); });
      });
}

void DiskSpool::note_state(SpoolFile& file) {
  file.note_state({next_id_, clock_->note(), host_});
}

void DiskSpool::set_bytes_max(uint64_t bytes_max) {
  bytes_.set_bytes_max(bytes_max);
  look_at_room();
}

// Two marks, so that publishers are not blocked and let go again by each
// message.
void DiskSpool::look_at_room() {
  const uint64_t used = bytes_.used_bytes(), most = bytes_.bytes_max();
  if (used >= most / 100 * nearly_full_percent)
    is_nearly_full_.store(true, std::memory_order_relaxed);
  else if (used < most / 100 * roomy_percent)
    is_nearly_full_.store(false, std::memory_order_relaxed);
}

void DiskSpool::count(const Change& change) {
  change.lane->waiting += static_cast<uint64_t>(change.waiting);
  change.lane->waiting_bytes += static_cast<uint64_t>(change.waiting_bytes);
  change.lane->set_aside += static_cast<uint64_t>(change.set_aside);
  change.lane->set_aside_bytes += static_cast<uint64_t>(change.set_aside_bytes);
}

void DiskSpool::apply(const Change& change) {
  count(change);
  bytes_.give_back(static_cast<uint64_t>(-change.waiting_bytes - change.set_aside_bytes));
  look_at_room();
  change.lane->unsent += static_cast<uint64_t>(change.waiting);
}

// --- facts ---

std::optional<Buffer> DiskSpool::fact(const std::string& name) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = facts_.find(name);
  return found == facts_.end() ? std::nullopt : std::optional<Buffer>(found->second);
}

void DiskSpool::note_fact(const std::string& name, Buffer value) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = facts_.find(name);
  if (found == facts_.end() ? value.empty() : found->second == value) return;
  if (value.empty())
    facts_.erase(found);
  else
    facts_[name] = value;
  disk_->post(
      [name, value = std::move(value)](SpoolFiles& files) {
        if (SpoolFile* const newest = files.newest()) newest->note_fact(name, value);
      },
      [](const Result<void>&) {});  // the next bellhop learns it from the broker again
}

}  // namespace bellhop
