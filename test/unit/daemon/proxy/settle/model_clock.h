// The simulated time of one story (delivery_life_stories_test.cpp), with its chance and its record.
#pragma once

#include <functional>
#include <map>
#include <random>
#include <string>

namespace bellhop::test::model {

class Clock {
 public:
  using Event = std::function<void()>;
  static constexpr uint64_t start_ms = 1'000'000;

  explicit Clock(uint64_t seed) : random_(seed) {}

  uint64_t now_ms() const { return now_ms_; }
  // Events of the same millisecond happen in the order of these calls.
  void after(uint64_t ms, Event event) {
    under_way_++;
    set_timer(ms, [this, event = std::move(event)] {
      under_way_--;
      event();
    });
  }
  // The same, but the story may end before it.
  void set_timer(uint64_t ms, Event event) { events_.emplace(now_ms_ + ms, std::move(event)); }
  bool has_only_timers() const { return under_way_ == 0; }
  // False: there is no further event.
  bool advance() {
    if (events_.empty()) return false;
    const auto next = events_.extract(events_.begin());
    now_ms_ = next.key();
    next.mapped()();
    return true;
  }

  uint64_t below(uint64_t bound) { return random_() % bound; }
  bool one_in(uint64_t count) { return below(count) == 0; }

  void note(const std::string& line) {
    if (fault.empty() && ++lines_ <= lines_max)
      record += std::to_string(now_ms_ - start_ms) + " ms: " + line + "\n";
  }
  // The first fault ends the story.
  void expect(bool holds, const std::string& otherwise) {
    if (!holds && fault.empty()) fault = otherwise;
  }

  std::string record, fault;

 private:
  static constexpr size_t lines_max = 300;

  std::mt19937_64 random_;
  std::multimap<uint64_t, Event> events_;
  uint64_t now_ms_ = start_ms;
  size_t under_way_ = 0, lines_ = 0;
};

}  // namespace bellhop::test::model
