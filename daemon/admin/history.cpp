#include "daemon/admin/history.h"

#include <nlohmann/json.hpp>
#include <numeric>

namespace bellhop {

namespace {

template <typename Counts>
uint64_t total_of(const Counts& counts) {
  return std::accumulate(counts.begin(), counts.end(), uint64_t{0});
}

// A rate needs the sample before the first one that is shown.
template <typename Samples>
void drop_old(Samples& samples, History::Time now) {
  while (samples.size() > 1 && now - samples[1].at > History::length) samples.pop_front();
}

template <typename Samples>
nlohmann::json ages_of(const Samples& samples, History::Time now) {
  nlohmann::json ages = nlohmann::json::array();
  for (const auto& sample : samples)
    ages.push_back(std::chrono::duration_cast<std::chrono::milliseconds>(now - sample.at).count());
  return ages;
}

}  // namespace

History::Counters History::counters_of(const Totals& totals, Time now) {
  Counters sample{now, {}, totals.wait_ms, {}};
  auto& [published, not_published, delivered, hops, retries, failures, waits, wait_ms, works, work_ms] =
      sample.values;
  for (const RouteTotals& route : totals.routes) {
    published += total_of(route.outcomes);
    for (const auto outcome : {PublishOutcome::nacked, PublishOutcome::returned, PublishOutcome::refused})
      not_published += route.outcomes[static_cast<size_t>(outcome)];
  }
  delivered = total_of(totals.deliveries);
  for (const auto& step : totals.hops)
    hops +=
        step[static_cast<size_t>(HopOutcome::forwarded)] + step[static_cast<size_t>(HopOutcome::finished)];
  failures = total_of(totals.parked);
  for (const auto& step : totals.failures) {
    retries += total_of(step.retries);
    failures += total_of(step.dead_letters) + total_of(step.undos);
  }
  for (const auto& step : totals.times) {
    waits += step.wait.count();
    wait_ms += step.wait.sum_ms;
    works += step.work.count();
    work_ms += step.work.sum_ms;
  }
  sample.messages = {published + hops + retries + failures, delivered};
  return sample;
}

void History::add(const Totals& totals, Time now) {
  const Counters sample = counters_of(totals, now);
  const std::lock_guard lock(mutex_);
  counters_.push_back(sample);
  drop_old(counters_, now);
}

History::RecentWaits History::recent_waits(const Totals& totals, Time now) const {
  constexpr std::chrono::seconds window{60};
  Counters first{began_, {}, {}, {}};
  {
    const std::lock_guard lock(mutex_);
    for (const Counters& sample : counters_) {
      if (now - sample.at >= window) first = sample;
    }
  }
  const Counters last = counters_of(totals, now);
  RecentWaits recent;
  recent.window_ms =
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now - first.at).count());
  for (size_t direction = 0; direction < wait_direction_names.size(); ++direction) {
    recent.messages[direction] = last.messages[direction] - first.messages[direction];
    for (size_t cause = 0; cause < wait_cause_names.size(); ++cause)
      recent.wait_ms[direction][cause] = last.wait_ms[direction][cause] - first.wait_ms[direction][cause];
  }
  return recent;
}

void History::add(const std::vector<Depths>& all, Time now) {
  const std::lock_guard lock(mutex_);
  Waiting sample{now, {}};
  const auto add_steps = [&](const std::vector<StepDepths>& steps) {
    for (const StepDepths& step : steps) {
      if (step.queue.state != QueueDepth::State::counted) continue;
      queues_.add(step.queue.name);
      sample.messages.emplace_back(*queues_.number(step.queue.name), step.queue.messages);
    }
  };
  for (const Depths& depths : all) {
    for (const PipelineDepths& pipeline : depths.pipelines) {
      add_steps(pipeline.steps);
      add_steps(pipeline.undo_steps);
    }
  }
  waiting_.push_back(std::move(sample));
  drop_old(waiting_, now);
}

void History::add(const SpoolState& spool, Time now) {
  uint64_t for_upload = 0;
  for (const SpoolUploads& each : spool.uploads) for_upload += each.waiting;
  const std::lock_guard lock(mutex_);
  spool_.push_back({now, spool.waiting - for_upload, for_upload});
  drop_old(spool_, now);
}

std::string History::json(Time now) const {
  using nlohmann::json;
  const std::lock_guard lock(mutex_);
  json counters = json::object(), waiting = json::object();
  for (size_t i = 0; i < counter_names.size(); ++i) {
    json& series = counters[counter_names[i]] = json::array();
    for (const Counters& sample : counters_) series.push_back(sample.values[i]);
  }
  json wait_ms;
  for (size_t direction = 0; direction < wait_direction_names.size(); ++direction) {
    for (size_t cause = 0; cause < wait_cause_names.size(); ++cause) {
      json& series = wait_ms[wait_direction_names[direction]][wait_cause_names[cause]] = json::array();
      for (const Counters& sample : counters_) series.push_back(sample.wait_ms[direction][cause]);
    }
  }
  for (size_t i = 0; i < waiting_.size(); ++i) {
    for (const auto& [number, messages] : waiting_[i].messages) {
      json& series = waiting[queues_[number]];
      if (series.is_null()) series = json::array_t(waiting_.size());
      series[i] = (series[i].is_null() ? 0 : series[i].get<uint64_t>()) + messages;
    }
  }
  json spool{{"broker", json::array()}, {"upload", json::array()}};
  for (const SpoolBacklog& sample : spool_) {
    spool["broker"].push_back(sample.for_broker);
    spool["upload"].push_back(sample.for_upload);
  }
  const json out{{"counters", {{"age_ms", ages_of(counters_, now)}, {"series", counters}}},
                 {"waiting", {{"age_ms", ages_of(waiting_, now)}, {"series", waiting}}},
                 {"spool", {{"age_ms", ages_of(spool_, now)}, {"series", spool}}},
                 {"wait_ms", wait_ms}};
  return out.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
}

}  // namespace bellhop
