#include "daemon/proxy/channel/inputs.h"

#include <algorithm>
#include <utility>

#include "daemon/pipeline/header_names.h"
#include "daemon/proxy/channel/read_facts.h"
#include "daemon/proxy/channel/run_tracking.h"
#include "proto/stack_trace.h"
#include "proto/table.h"

namespace bellhop {

namespace {

bool may_move(const Input& input, InputState to) {
  using enum InputState;
  const InputState from = input.state;
  switch (to) {
    case arriving:
      return false;
    case with_worker:
      return from == arriving || from == in_hop || from == in_reply || from == awaits_commit ||
             from == awaits_credit;
    case awaits_store:
      return from == in_reply;
    case hop_refused:
      return from == in_hop && input.ack_kind == AckKind::ack;
    case given_back:
      return from == with_worker || from == in_hop || is_waiting(from);
    case in_hop:
    case in_reply:
      return input.takes_result();
    case in_lane:
      return from != in_hop;
    default:
      return input.ack_kind != AckKind::none && (from == with_worker || is_waiting(from));
  }
}

}  // namespace

RefusedHop Input::refused_hop() const {
  const bool is_for_now = run != nullptr && run->entry.hop_state() == HopState::refused_for_now;
  return noted_refusal == RefusedHop::no && is_for_now ? RefusedHop::for_now : noted_refusal;
}

bool Input::is_answer_under_way() const {
  return has_queued_outcome ||
         (run != nullptr && (run->entry.hop_state() == HopState::under_way ||
                             run->entry.resend_state() == InputIndex::ResendState::arriving));
}

void Inputs::add(Input input) {
  if (!entries_) entries_.emplace();
  if (entries_->empty() || input.tag > entries_->back().tag) {
    last_found_ = &entries_->emplace_back(std::move(input));
  } else {
    const auto place = std::ranges::lower_bound(*entries_, input.tag, {}, &Input::tag);
    if (place->tag == input.tag) return;
    last_found_ = &*entries_->insert(place, std::move(input));
  }
  count_++;
}

Input* Inputs::find(uint64_t tag) {
  if (empty()) return nullptr;
  if (last_found_ != nullptr && last_found_->tag == tag) return last_found_;
  std::deque<Input>& all = *entries_;
  auto found =
      all.begin() + static_cast<ptrdiff_t>(std::min<uint64_t>(tag - all.front().tag, all.size() - 1));
  if (found->tag != tag) found = std::ranges::lower_bound(all, tag, {}, &Input::tag);
  return last_found_ = found != all.end() && found->tag == tag && found->plan != nullptr ? &*found : nullptr;
}

void Inputs::move(TagWindow& tags, uint64_t tag, InputState to, uint64_t due_ms) {
  Input* const input = find(tag);
  BELLHOP_ASSERT(input != nullptr && may_move(*input, to), "an input moves as input_state.h lists it");
  if (input->state == InputState::with_worker) tags.give(tag, TagWindow::Owner::bellhop);
  if (to == InputState::with_worker) tags.give(tag, TagWindow::Owner::client);
  end_wait(*input);
  if (std::exchange(input->state, to) != to) input->is_overdue = false;
  if (input->run != nullptr && input->run->watch != nullptr)
    input->run->watch->set_open(has_failure_copies(to));
  if (!is_waiting(to)) return;
  input->due_ms = due_ms;
  deadlines_.emplace(due_ms, tag);
  waiting_counts_[static_cast<size_t>(to)]++;
}

void Inputs::end_wait(const Input& input) {
  if (!is_waiting(input.state)) return;
  deadlines_.erase({input.due_ms, input.tag});
  waiting_counts_[static_cast<size_t>(input.state)]--;
}

std::vector<uint64_t> Inputs::waiting() const {
  std::vector<uint64_t> tags;
  tags.reserve(deadlines_.size());
  for (const auto& [due_ms, tag] : deadlines_) tags.push_back(tag);
  std::ranges::sort(tags);
  return tags;
}

void Inputs::note_refused_hop(uint64_t tag, RefusedHop how, std::string_view text) {
  constexpr size_t refusals_max = 1024;
  constexpr std::string_view code_name = "PRECONDITION_FAILED - ";
  Input* const input = find(tag);
  if (input == nullptr) return;
  input->noted_refusal = how;
  refusals_.erase(tag);
  if (text.starts_with(code_name)) text.remove_prefix(code_name.size());
  if (how == RefusedHop::for_good && refusals_.size() < refusals_max)
    refusals_[tag] = proto::shortened_reason(text);
}

std::string Inputs::refusal_of(uint64_t tag) const {
  const auto found = refusals_.find(tag);
  return found == refusals_.end() ? "hop refused" : "hop refused: " + found->second;
}

void Inputs::end_work(uint64_t tag, const MessageEvents& events, WorkEnd how) {
  Input* const input = find(tag);
  if (input == nullptr || input->is_answered) return;
  input->is_answered = true;
  if (!input->plan->step.empty())
    events.report(event::Answered{*input->plan, events.meter.now_ms - input->arrived_ms, how}, *input);
}

void Inputs::remove(uint64_t tag) {
  Input* const input = find(tag);
  if (input == nullptr) return;
  end_wait(*input);
  if (input->is_acked_early) acked_early_count_--;
  *input = {};
  input->tag = tag;
  count_--;
  last_found_ = nullptr;
  if (!refusals_.empty()) refusals_.erase(tag);
  if (!strays_.empty()) strays_.erase(tag);
  compact();
}

void Inputs::remove_settled(const TagWindow& tags) {
  if (empty()) return;
  std::erase_if(*entries_, [&tags](const Input& each) {
    return each.plan == nullptr || (each.state != InputState::arriving && !is_waiting(each.state) &&
                                    tags.owner(each.tag) == TagWindow::Owner::settled);
  });
  count_ = entries_->size();
  last_found_ = nullptr;
  const auto is_gone = [this](const auto& each) { return find(each.first) == nullptr; };
  std::erase_if(refusals_, is_gone);
  std::erase_if(strays_, is_gone);
}

void Inputs::clear() {
  *this = {};
}

// One old delivery that stays unsettled must not keep the entries behind it.
void Inputs::compact() {
  constexpr size_t removed_min = 64;
  std::deque<Input>& all = *entries_;
  while (!all.empty() && all.front().plan == nullptr) all.pop_front();
  if (all.size() > 2 * count_ + removed_min)
    std::erase_if(all, [](const Input& each) { return each.plan == nullptr; });
}

void clear_suspicion(Shared& shared, const Input& input) {
  if (!input.is_redelivered) return;
  shared.suspects.remove(input.identity);
  shared.bystanders.remove(input.identity);
  shared.witnesses.remove(input.identity);
}

std::optional<uint64_t> input_tag_of(const TagWindow& tags, Bytes header_fields) {
  bool has_ack = false;
  std::optional<uint64_t> input_tag;
  proto::TableCursor cursor(header_fields);
  while (auto field = cursor.next()) {
    if (field->name != ack_header) continue;
    has_ack = true;
    const auto tag = proto::field_integer(*field);
    if (tag && *tag > 0 && tags.owner(static_cast<uint64_t>(*tag)) == TagWindow::Owner::client)
      input_tag = static_cast<uint64_t>(*tag);
  }
  return has_ack ? input_tag : 0;
}

}  // namespace bellhop
