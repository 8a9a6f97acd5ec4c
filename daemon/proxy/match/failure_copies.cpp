#include "daemon/proxy/match/failure_copies.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>
#include "config/fails_to.h"
#include "daemon/log/assert.h"
#include "daemon/pipeline/framework_errors.h"
#include "proto/stack_trace.h"
#include "proto/table.h"

namespace bellhop {

namespace {

std::string reason_of_copy(const proto::Publish& publish, const proto::ContentHeader& header) {
  if (const std::string_view text = framework_error_message(header.header_fields()); !text.empty())
    return proto::shortened_reason(text);
  return "its worker sent a copy to " + (publish.exchange.empty()
                                             ? "queue '" + std::string(publish.routing_key) + "'"
                                             : "exchange '" + std::string(publish.exchange) + "'");
}

// Of the headers, in any order, and of the properties that say what a message is or whom it concerns. It
// leaves out what the broker or bellhop writes anew for each delivery or hop.
uint64_t application_headers_hash(const ParsedHeader& header) {
  constexpr std::array prefixes{"x-delivery-count", "x-acquired-count", "x-death", "x-first-death-",
                                "x-last-death-",    "x-acemq-",         "acemq-",  "x-bellhop-",
                                "bellhop-",         "traceparent"};
  uint64_t sum = 0;
  proto::TableCursor cursor(header.table);
  while (const auto field = cursor.next()) {
    if (std::ranges::none_of(prefixes, [&field](const char* each) { return field->name.starts_with(each); }))
      sum += std::hash<std::string_view>{}(as_text(field->raw));
  }
  for (const proto::Property which :
       {proto::content_type, proto::correlation_id, proto::reply_to, proto::type, proto::app_id})
    sum = sum * 31 + std::hash<std::string_view>{}(header.text(which));
  return sum;
}

}  // namespace

FailureWatch::FailureWatch(const BrokerAccount& account, const InputIndex::Entry& entry,
                           std::shared_ptr<const config::QueuePlan> plan, const ParsedHeader& header)
    : index_(entry.index_),
      entry_(entry),
      plan_(std::move(plan)),
      vhost_(account.vhost),
      user_(account.user),
      message_id_(header.text(proto::message_id)),
      run_(header.slip.run_id),
      headers_hash_(application_headers_hash(header)) {
  begin_body();
}

void FailureWatch::begin_body() {
  reader_ = std::make_unique<BodyMarksReader>();
  for (const config::FailsTo& rule : plan_->habits.fails_to) reader_->want_member(rule.id_member);
}

void FailureWatch::add(Bytes piece) {
  if (reader_ != nullptr) reader_->add(piece);
}

void FailureWatch::set_open(bool is_open) {
  const IndexLock lock(index_.mutex_);
  if (std::exchange(is_open_, is_open) == is_open) return;
  if (const auto body = std::move(reader_)) body_ = body->finish();
  auto& watched = index_.watched_;
  auto of_plan = std::ranges::find(watched, plan_.get(), &InputIndex::Watches::first);
  if (of_plan == watched.end()) of_plan = watched.insert(of_plan, {plan_.get(), {}});
  if (is_open) {
    of_plan->second.emplace(entry_.serial(), shared_from_this());
  } else if (of_plan->second.erase(entry_.serial()); of_plan->second.empty()) {
    watched.erase(of_plan);
  }
  index_.is_watching_ = !index_.watched_.empty();
}

std::string FailureWatch::take_failure(bool is_settled) {
  const IndexLock lock(index_.mutex_);
  if (is_settled && settled_number_ == 0) {
    settled_number_ = ++index_.watched_settlements_;
    for (const auto& reason : std::exchange(shared_failures_, {})) {
      if (failure_.empty()) failure_.swap(*reason);
    }
  }
  return std::exchange(failure_, {});
}

std::optional<Destination> FailureWatch::unmatched_publish() const {
  const IndexLock lock(index_.mutex_);
  return unmatched_;
}

bool FailureWatch::close() {
  const IndexLock lock(index_.mutex_);
  is_closing_ = true;
  return arriving_count_ == 0 && failure_.empty();
}

std::unique_ptr<FailureCopy> FailureCopy::begin(InputIndex& index, const Sender& sender,
                                                const proto::Publish& publish, const ParsedHeader& header) {
  // The slip's position does not count, because a framework may change the types of numbers.
  const std::string_view run = header.slip.run_id, id = header.text(proto::message_id);
  auto copy = std::make_unique<FailureCopy>(index);
  copy->reason_ = reason_of_copy(publish, header);
  copy->to_ = {std::string(publish.exchange), std::string(publish.routing_key)};
  const IndexLock lock(index.mutex_);  // it ends before `copy`, whose end takes it
  copy->settled_before_count_ = index.watched_settlements_;
  for (const auto& [plan, inputs] : index.watched_) {
    const config::FailsTo* const rule =
        config::find_fails_to(plan->habits, publish.exchange, publish.routing_key);
    if (rule == nullptr) continue;
    copy->body_.want_member(rule->id_member);
    for (const auto& [serial, input] : inputs) {
      if (input->is_closing_ || input->vhost_ != sender.account.vhost ||
          input->user_ != sender.account.user || (!run.empty() && run != input->run_))
        continue;
      const bool have_ids = !id.empty() && !input->message_id_.empty();
      const bool has_id = have_ids && id == input->message_id_, has_slip = !run.empty();
      const bool is_on_connection = input->entry_.inbox_.get() == sender.session;
      // Other connections send new jobs to the step's own queue.
      if (is_on_connection || !publish.exchange.empty() || publish.routing_key != plan->queue)
        copy->open_inputs_.push_back(input);
      const bool may_have_body = !have_ids && header.body_bytes != 0 &&
                                 header.body_bytes == input->body_.size_bytes &&
                                 (has_slip || is_on_connection);
      if (!has_id && !may_have_body && rule->id_member.empty()) continue;
      input->arriving_count_++;
      // If it is cut off, a header like this one is reason enough not to call the attempt a success.
      const bool fits = has_id || (may_have_body && has_slip);
      copy->candidates_.push_back({input, rule, has_id, may_have_body, is_on_connection,
                                   is_on_connection && input->entry_.input_.channel == sender.channel, fits});
    }
  }
  if (copy->candidates_.empty()) return nullptr;
  return copy;
}

bool FailureCopy::end_body() {
  BodyMarks body = body_.finish();
  const IndexLock lock(index_.mutex_);
  for (Candidate& each : candidates_) {
    BodyMarks& original = each.input->body_;
    const std::string &id = body.members[each.rule->id_member],
                      &original_id = original.members[each.rule->id_member];
    if (!id.empty() && !original_id.empty()) open_inputs_.clear();  // the ids leave no doubt
    each.fits =
        each.input->is_open_ && (!id.empty() && !original_id.empty()
                                     ? id == original_id
                                     : each.has_id || (each.may_have_body && body.xxh128 == original.xxh128));
  }
  return std::ranges::any_of(candidates_, &Candidate::fits);
}

void FailureCopy::end() {
  const IndexLock lock(index_.mutex_);
  blame();
  if (std::ranges::none_of(candidates_, &Candidate::fits)) {
    for (const auto& input : open_inputs_) input->unmatched_ = to_;
  }
  for (const Candidate& each : candidates_) {
    FailureWatch& input = *each.input;
    BELLHOP_ASSERT(input.arriving_count_ != 0, "an input counts each copy that may be its own");
    input.arriving_count_--;
    if (input.is_open_ && (!input.failure_.empty() || (input.is_closing_ && input.arriving_count_ == 0)))
      input.entry_.post(InputNews::failure_copy);
  }
}

bool FailureCopy::may_take_blame(const Candidate& candidate) {
  return candidate.fits && candidate.input->is_open_ && candidate.input->failure_.empty();
}

// Rule 9. Null: there is none.
FailureWatch* FailureCopy::settled_twin_of(const std::vector<const Candidate*>& chosen) const {
  FailureWatch* twin = nullptr;
  for (const Candidate& each : candidates_) {
    FailureWatch& settled = *each.input;
    if (!may_take_blame(each) || each.is_on_channel ||
        settled.settled_number_ <= (twin != nullptr ? twin->settled_number_ : 0))
      continue;
    const auto is_unsettled_twin = [&settled](const Candidate* other) BELLHOP_INDEX_LOCKED {
      const FailureWatch& input = *other->input;
      return input.settled_number_ == 0 && input.entry_.key_ == settled.entry_.key_ &&
             input.message_id_ == settled.message_id_ && input.body_.xxh128 == settled.body_.xxh128 &&
             input.headers_hash_ == settled.headers_hash_;
    };
    if (std::ranges::all_of(chosen, is_unsettled_twin)) twin = &settled;
  }
  return twin;
}

// Rules 6 to 9.
void FailureCopy::blame() const {
  const auto rank = [this](const Candidate& each) BELLHOP_INDEX_LOCKED {
    const uint64_t number = each.input->settled_number_;
    const int when = number > settled_before_count_ && !each.is_on_channel ? 0 : number == 0 ? 1 : 2;
    return std::tuple(!each.is_on_connection, when, when == 0 ? number : ~number);
  };
  std::vector<const Candidate*> first;
  for (const Candidate& each : candidates_) {
    if (!may_take_blame(each)) continue;
    if (!first.empty() && rank(each) < rank(*first.front())) first.clear();
    if (first.empty() || rank(each) == rank(*first.front())) first.push_back(&each);
  }
  if (FailureWatch* const twin = settled_twin_of(first)) {
    twin->failure_ = reason_;
    return;
  }
  if (first.size() == 1) {
    first.front()->input->failure_ = reason_;
    return;
  }
  const auto reason = std::make_shared<std::string>(reason_);
  for (const Candidate* each : first) {
    BELLHOP_ASSERT(each->input->settled_number_ == 0, "only unsettled inputs share a failure");
    std::erase_if(each->input->shared_failures_, [](const auto& other) { return other->empty(); });
    each->input->shared_failures_.push_back(reason);
  }
}

}  // namespace bellhop
