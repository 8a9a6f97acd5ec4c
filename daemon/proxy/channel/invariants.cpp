#include "daemon/proxy/channel/invariants.h"

#include "daemon/log/dev_assert.h"

namespace bellhop {

namespace {

bool has_fitting_owner(const Input& input, TagWindow::Owner owner) {
  using Owner = TagWindow::Owner;
  return (input.state == InputState::with_worker) == (owner == Owner::client || owner == Owner::in_tx);
}

}  // namespace

size_t count_waiting_publishes(const Channel& channel) {
  using Stage = PublishAssembly::Stage;
  const bool is_arriving = channel.in.stage == Stage::header || channel.in.stage == Stage::start;
  return channel.publishes.publishes() + (is_arriving ? 1 : 0);
}

void assert_job(const PublishJob& job) {
  using Kind = PublishJob::Kind;
  BELLHOP_DEV_ASSERT((job.reply != nullptr) == (job.kind == Kind::reply),
                     "exactly a reply's job has `reply`");
  BELLHOP_DEV_ASSERT((job.failure_copy != nullptr) == job.is_failure_copy(),
                     "exactly a failure copy's job has `failure_copy`");
  BELLHOP_DEV_ASSERT(job.kind == Kind::verdict ? job.plan == nullptr : job.plan != nullptr || job.refusal,
                     "a verdict has no plan, and any other job has a plan or a refusal");
  BELLHOP_DEV_ASSERT((job.kind != Kind::verdict && !job.is_failure_copy()) ||
                         (job.is_done && job.upload == nullptr && job.body.empty()),
                     "a verdict and a failure's copy are done, and have no body");
  BELLHOP_DEV_ASSERT(job.is_done || !job.refusal, "a job with a refusal is done");
}

void assert_ledger(const Channel& channel) {
  BELLHOP_DEV_ASSERT(channel.publishes.ledger.is_balanced(count_waiting_publishes(channel)),
                     "each publish that was read is sent, refused, dropped or taken, or still waits");
}

void assert_groups(const Channels& channels) {
  const auto lacks = [&channels](ChannelGroup group, const auto& belongs) {
    return channels.any([&](const Channel& each) { return belongs(each) && !channels.is_in(group, each); });
  };
  BELLHOP_DEV_ASSERT(!lacks(ChannelGroup::active, [](const Channel& each) { return each.has_work(); }),
                     "each channel with work is active");
  BELLHOP_DEV_ASSERT(
      !lacks(ChannelGroup::unconfirmed, [](const Channel& each) { return each.is_unconfirmed(); }),
      "each channel that awaits a confirm or a commit is in that group");
  BELLHOP_DEV_ASSERT(
      !lacks(ChannelGroup::with_inputs, [](const Channel& each) { return !each.inputs.empty(); }),
      "each channel with inputs is in that group");
}

void assert_channels(const Channels& channels) {
  assert_groups(channels);
  for (const Channel& channel : channels.read(ChannelGroup::all)) {
    assert_ledger(channel);
    for (const PublishQueue::Entry& entry : channel.publishes.entries()) {
      BELLHOP_DEV_ASSERT((entry.job != nullptr) == (entry.kind == PublishQueue::Entry::Kind::job),
                         "exactly a job's entry has `job`");
      if (entry.job != nullptr) assert_job(*entry.job);
    }
    channel.inputs.for_each([&channel](const Input& input) {
      BELLHOP_DEV_ASSERT(has_fitting_owner(input, channel.tags.owner(input.tag)),
                         "an input's tag is the client's exactly while its worker has it");
    });
  }
}

}  // namespace bellhop
