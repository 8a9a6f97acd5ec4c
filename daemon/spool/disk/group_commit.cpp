#include "daemon/spool/disk/group_commit.h"

#include <algorithm>
#include <future>
#include <utility>

#include "daemon/log/trouble.h"

namespace bellhop {

namespace {

constexpr std::chrono::milliseconds delete_after{50}, try_again_after{1000};

}  // namespace

GroupCommit::GroupCommit(std::unique_ptr<SpoolFiles> files)
    : files_(std::move(files)),
      upkeep_at_(Clock::now() + try_again_after),
      damaged_files_(files_->count_damaged()),
      reusable_bytes_(files_->reusable_bytes()) {
  thread_ = std::thread(&GroupCommit::serve, this);
}

GroupCommit::~GroupCommit() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    ending_ = true;
  }
  posted_.notify_one();
  thread_.join();
}

void GroupCommit::post(Kind kind, Work work, Done done) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    waiting_.push_back({kind, std::move(work), std::move(done)});
    if (waiting_.size() > 1) return;  // the thread was told
  }
  posted_.notify_one();
}

Result<void> GroupCommit::run(Kind kind, Work work, Done done) {
  std::promise<Result<void>> promise;
  auto outcome = promise.get_future();
  post(kind, std::move(work),
       [promise = std::move(promise), done = std::move(done)](const Result<void>& result) mutable {
         if (done) done(result);
         promise.set_value(result);
       });
  return outcome.get();
}

void GroupCommit::serve() {
  std::vector<Job> jobs;
  while (true) {
    jobs.clear();
    {
      std::unique_lock<std::mutex> lock(mutex_);
      const auto has_news = [this] { return ending_ || !waiting_.empty(); };
      if (upkeep_at_)
        posted_.wait_until(lock, *upkeep_at_, has_news);
      else
        posted_.wait(lock, has_news);
      if (ending_ && waiting_.empty()) break;
      jobs.swap(waiting_);
    }
    if (std::any_of(jobs.begin(), jobs.end(), [](const Job& job) { return job.kind == Kind::write; }))
      commit(jobs);
    for (Job& job : jobs) {
      if (job.kind != Kind::read) continue;
      job.work(*files_);
      job.done(files_->end_reading());
    }
    keep_up();
  }
}

bool GroupCommit::commit(std::span<Job> jobs) {
  files_->begin();
  const Result<void> room = files_->take_room(0);
  for (const Job& job : jobs) {
    if (job.kind == Kind::write) job.work(*files_);
  }
  const Result<void> outcome = files_->commit();
  note(outcome ? room : outcome);
  for (Job& job : jobs) {
    if (job.kind == Kind::write) job.done(outcome);
  }
  if (outcome) reusable_bytes_ = files_->reusable_bytes();
  if (const auto tidied = files_->tidy_up(); !tidied) note(tidied);
  return outcome.ok();
}

bool GroupCommit::clean() {
  Job job{Kind::write, &SpoolFiles::clean, [](const Result<void>&) {}};
  return commit(std::span(&job, 1));
}

void GroupCommit::keep_up() {
  const auto due_in = [this](std::chrono::milliseconds time) {
    upkeep_at_ = std::min(upkeep_at_.value_or(Clock::time_point::max()), Clock::now() + time);
  };
  const bool is_damaged = files_->take_news_of_damage();
  if (is_damaged || (upkeep_at_ && Clock::now() >= *upkeep_at_)) {
    upkeep_at_.reset();
    if (is_damaged || damaged_files_ != 0) damaged_files_ = files_->count_damaged();
    const bool erases = Clock::now() >= files_->erasing_due_at().value_or(Clock::time_point::max());
    const bool has_work =
        is_damaged || erases || files_->has_removed() || files_->can_shrink() || !trouble().empty();
    if (has_work && clean() && (files_->has_removed() || files_->can_shrink())) due_in(delete_after / 10);
  }
  const bool is_well = trouble().empty();
  if (!is_well || damaged_files_ != 0) due_in(try_again_after);
  if (is_well && files_->has_removed()) due_in(delete_after);
  if (is_well && files_->erasing_due_at()) due_in(try_again_after);
}

void GroupCommit::note(const Result<void>& outcome) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!outcome) {
    tell_trouble("spool", "", "spool cannot be written, publishes that need it are refused",
                 {{"reason", outcome.error()}}, spdlog::level::err);
    trouble_ = outcome.error();
  } else if (!trouble_.empty()) {
    trouble_over("spool", "", "spool is written again", {});
    trouble_.clear();
  }
}

std::string GroupCommit::trouble() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return trouble_;
}

}  // namespace bellhop
