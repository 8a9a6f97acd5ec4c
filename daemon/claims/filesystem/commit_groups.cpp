#include "daemon/claims/filesystem/commit_groups.h"

#include <utility>

#include "daemon/claims/filesystem/commit_objects.h"
#include "daemon/os/fsync_all.h"

namespace bellhop {

namespace {
// The disk works on one group while the other's files are linked or closed. More would only be smaller.
constexpr size_t committing_max = 2;
constexpr size_t second_group_files_min = 12;
constexpr uint64_t grouped_bytes_max = 1024 * 1024;
constexpr uint64_t group_bytes_max = 8 * 1024 * 1024;  // the longest that a file waits for others
constexpr size_t group_files_max = fsyncs_at_once_max - 1;
}  // namespace

bool CommitGroups::is_grouped(const UnfinishedObject& object) {
  return object.size_bytes() <= grouped_bytes_max && object.needs_flush_in_place() &&
         object.directory().can.flush_at_once && can_fsync_at_once();
}

void CommitGroups::commit_alone(UnfinishedObject object, Done done) {
  Group alone;
  alone.add({std::move(object), std::move(done)});
  commit_group(std::move(alone));
}

void CommitGroups::commit(const void* owner, UnfinishedObject object, Done done) {
  if (!is_grouped(object)) return commit_alone(std::move(object), std::move(done));
  std::unique_lock lock(mutex_);
  waiting_.push_back(owner, Work::write, {std::move(object), std::move(done)});
  // Another session does not wait for a flush that it has no part in.
  if (committing_ == committing_max || (owner == last_owner_ && !is_group_due())) return;
  last_owner_ = owner;
  do {
    ++committing_;
    Group group = take_group();
    lock.unlock();
    commit_group(std::move(group));
    lock.lock();
    --committing_;
  } while (is_group_due());
}

bool CommitGroups::is_group_due() const {
  return waiting_.queued() >= (committing_ == 0 ? 1 : second_group_files_min);
}

CommitGroups::Group CommitGroups::take_group() {
  Group group;
  uint64_t bytes = 0;
  while (group.objects.size() < group_files_max && bytes < group_bytes_max) {
    auto taken = waiting_.take();
    if (!taken) break;
    waiting_.ended(taken->owner, taken->work);
    bytes += taken->job.object.size_bytes();
    group.add(std::move(taken->job));
  }
  return group;
}

void CommitGroups::commit_group(Group group) {
  std::vector<Result<void>> outcomes = commit_objects(place_, std::move(group.objects));
  for (size_t i = 0; i < outcomes.size(); ++i) group.dones[i](std::move(outcomes[i]));
}

void CommitGroups::Group::add(Waiting waiting) {
  objects.push_back(std::move(waiting.object));
  dones.push_back(std::move(waiting.done));
}

}  // namespace bellhop
