#include "daemon/proxy/context/failure_copies.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include "config/fails_to.h"
#include "daemon/pipeline/framework_errors.h"
#include "daemon/pipeline/header_edits.h"
#include "daemon/pipeline/park.h"
#include "proto/routing_slip.h"
#include "proto/stack_trace.h"

namespace bellhop {

namespace {

const config::FailsTo* rule_for(const config::QueuePlan& plan, const proto::Publish& publish) {
  return config::find_fails_to(plan.habits, publish.exchange, publish.routing_key);
}

// Empty without a slip. Only its id is read, because a framework may change the types of numbers.
std::string_view run_in_slip(const proto::ContentHeader& header) {
  return header_text(header.header_fields(), proto::slip_id_header);
}

std::string reason_of_copy(const proto::Publish& publish, const proto::ContentHeader& header) {
  if (const std::string_view text = framework_error_message(header.header_fields()); !text.empty())
    return proto::shortened_reason(text);
  return "its worker sent a copy to " + (publish.exchange.empty()
                                             ? "queue '" + std::string(publish.routing_key) + "'"
                                             : "exchange '" + std::string(publish.exchange) + "'");
}

}  // namespace

// Under the mutex once it has been open.
struct FailureCopies::Watched {
  std::shared_ptr<const config::QueuePlan> plan;
  std::string vhost, user, message_id, run;
  uint64_t session_id = 0;
  uint16_t channel = 0;
  std::function<void()> wake;
  BodyMarks body = {};
  bool is_open = false, is_closing = false;
  uint64_t settled_number = 0;  // among all settlements; 0: its worker has it
  size_t arriving_count = 0;
  std::string failure = {};
  // The reasons of copies that fit other inputs too. The one that takes a reason empties it.
  std::vector<std::shared_ptr<std::string>> shared_failures = {};
  std::optional<Destination> unmatched = {};
};

FailureCopies::Watch::Watch(FailureCopies& all, std::shared_ptr<const config::QueuePlan> plan,
                            const Sender& sender, const proto::ContentHeader& header,
                            std::function<void()> wake)
    : all_(all),
      input_(std::make_shared<Watched>(
          Watched{std::move(plan), std::string(sender.vhost), std::string(sender.user),
                  std::string(header.text(proto::message_id)), std::string(run_in_slip(header)),
                  sender.session_id, sender.channel, std::move(wake)})) {
  begin_body();
}

void FailureCopies::Watch::begin_body() {
  body_ = std::make_unique<BodyMarksReader>();
  for (const config::FailsTo& rule : input_->plan->habits.fails_to) body_->want_member(rule.id_member);
}

void FailureCopies::Watch::add(Bytes piece) {
  if (body_ != nullptr) body_->add(piece);
}

void FailureCopies::Watch::set_open(bool is_open) {
  const std::lock_guard lock(all_.mutex_);
  if (std::exchange(input_->is_open, is_open) == is_open) return;
  if (const auto body = std::move(body_)) input_->body = body->finish();
  auto& of_plan = all_.open_[input_->plan.get()];
  if (is_open) {
    of_plan.insert(input_);
  } else if (of_plan.erase(input_); of_plan.empty()) {
    all_.open_.erase(input_->plan.get());
  }
  all_.is_watching_ = !all_.open_.empty();
}

std::string FailureCopies::Watch::take_failure(bool is_settled) {
  const std::lock_guard lock(all_.mutex_);
  if (is_settled && input_->settled_number == 0) {
    input_->settled_number = ++all_.settled_count_;
    for (const auto& reason : std::exchange(input_->shared_failures, {})) {
      if (input_->failure.empty()) input_->failure.swap(*reason);
    }
  }
  return std::exchange(input_->failure, {});
}

std::optional<Destination> FailureCopies::Watch::unmatched_publish() const {
  const std::lock_guard lock(all_.mutex_);
  return input_->unmatched;
}

bool FailureCopies::Watch::close() {
  const std::lock_guard lock(all_.mutex_);
  input_->is_closing = true;
  return input_->arriving_count == 0 && input_->failure.empty();
}

bool FailureCopies::Watch::is_closing() const {
  return input_->is_closing;  // only this thread writes it
}

bool FailureCopies::is_listed(const proto::Publish& publish) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(open_,
                             [&](const auto& each) { return rule_for(*each.first, publish) != nullptr; });
}

std::unique_ptr<FailureCopies::Arriving> FailureCopies::begin(const proto::Publish& publish,
                                                              const proto::ContentHeader& header,
                                                              const Sender& sender) {
  const std::string_view run = run_in_slip(header), id = header.text(proto::message_id);
  auto copy = std::make_unique<Arriving>(*this);
  copy->reason_ = reason_of_copy(publish, header);
  copy->to_ = {std::string(publish.exchange), std::string(publish.routing_key)};
  const std::lock_guard lock(mutex_);  // it ends before `copy`, whose end takes it
  copy->settled_before_count_ = settled_count_;
  for (const auto& [plan, inputs] : open_) {
    const config::FailsTo* const rule = rule_for(*plan, publish);
    if (rule == nullptr) continue;
    copy->body_.want_member(rule->id_member);
    for (const auto& input : inputs) {
      if (input->is_closing || input->vhost != sender.vhost || input->user != sender.user ||
          (!run.empty() && run != input->run))
        continue;
      const bool have_ids = !id.empty() && !input->message_id.empty();
      const bool has_id = have_ids && id == input->message_id, has_slip = !run.empty();
      const bool is_on_connection = input->session_id == sender.session_id;
      // Other connections send new jobs to the step's own queue.
      if (is_on_connection || !publish.exchange.empty() || publish.routing_key != plan->queue)
        copy->open_inputs_.push_back(input);
      const bool may_have_body = !have_ids && header.body_bytes != 0 &&
                                 header.body_bytes == input->body.size_bytes &&
                                 (has_slip || is_on_connection);
      if (!has_id && !may_have_body && rule->id_member.empty()) continue;
      input->arriving_count++;
      // If it is cut off, a header like this one is reason enough not to call the attempt a success.
      const bool fits = has_id || (may_have_body && has_slip);
      copy->candidates_.push_back({input, rule, has_id, may_have_body, is_on_connection,
                                   is_on_connection && input->channel == sender.channel, fits});
    }
  }
  if (copy->candidates_.empty()) return nullptr;
  return copy;
}

bool FailureCopies::Arriving::end_body() {
  BodyMarks body = body_.finish();
  const std::lock_guard lock(all_.mutex_);
  for (Candidate& each : candidates_) {
    BodyMarks& original = each.input->body;
    const std::string &id = body.members[each.rule->id_member],
                      &original_id = original.members[each.rule->id_member];
    if (!id.empty() && !original_id.empty()) open_inputs_.clear();  // the ids leave no doubt
    each.fits =
        each.input->is_open && (!id.empty() && !original_id.empty()
                                    ? id == original_id
                                    : each.has_id || (each.may_have_body && body.xxh128 == original.xxh128));
  }
  return std::ranges::any_of(candidates_, &Candidate::fits);
}

FailureCopies::Arriving::~Arriving() {
  const std::lock_guard lock(all_.mutex_);
  blame();
  if (std::ranges::none_of(candidates_, &Candidate::fits)) {
    for (const auto& input : open_inputs_) input->unmatched = to_;
  }
  for (const Candidate& each : candidates_) {
    Watched& input = *each.input;
    input.arriving_count--;
    if (input.is_open && (!input.failure.empty() || (input.is_closing && input.arriving_count == 0)))
      input.wake();
  }
}

// A worker sends the copy and then settles, but its settlement may overtake. So the first input that was
// settled since the copy began has failed, or else the next that will be, or else the last that was.
// On the copy's own channel none overtakes, since the copy ends at its turn in that channel's order.
void FailureCopies::Arriving::blame() const {
  const auto rank = [this](const Candidate& each) {
    const uint64_t number = each.input->settled_number;
    const int when = number > settled_before_count_ && !each.is_on_channel ? 0 : number == 0 ? 1 : 2;
    return std::tuple(!each.is_on_connection, when, when == 0 ? number : ~number);
  };
  std::vector<const Candidate*> first;
  for (const Candidate& each : candidates_) {
    if (!each.fits || !each.input->is_open || !each.input->failure.empty()) continue;
    if (!first.empty() && rank(each) < rank(*first.front())) first.clear();
    if (first.empty() || rank(each) == rank(*first.front())) first.push_back(&each);
  }
  if (first.size() == 1) {
    first.front()->input->failure = reason_;
    return;
  }
  const auto reason = std::make_shared<std::string>(reason_);
  for (const Candidate* each : first) {
    std::erase_if(each->input->shared_failures, [](const auto& other) { return other->empty(); });
    each->input->shared_failures.push_back(reason);
  }
}

}  // namespace bellhop
