// Plays the seeded stories (story.h).
//
//   BELLHOP_TEST_SEED=N          only this story, with its frames and bellhop's log
//   BELLHOP_TEST_STORIES=N       the seeds 1 to N, and the first N / 5 of the second range
//   BELLHOP_TEST_STORIES=M-N     the seeds M to N
//   BELLHOP_TEST_WITHOUT='a|b'   skip the stories that have a trait with one of these texts in its name
//   BELLHOP_TEST_DIGEST=FILE     write a line for each frame there
#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <map>
#include <sstream>

#include "test/support/catch.h"
#include "test/unit/daemon/proxy/stories/manual.h"
#include "test/unit/daemon/proxy/stories/story.h"

namespace bellhop::test::model {

namespace {

std::string setting(const char* name, const char* otherwise = "") {
  const char* const value = std::getenv(name);
  return value != nullptr ? value : otherwise;
}

std::vector<uint64_t> wanted_seeds() {
  if (const std::string seed = setting("BELLHOP_TEST_SEED"); !seed.empty()) return {std::stoull(seed)};
  const std::string range = setting("BELLHOP_TEST_STORIES", "2000");
  const size_t dash = range.find('-');
  const uint64_t last = std::stoull(range.substr(dash + 1));
  std::vector<uint64_t> seeds;
  for (uint64_t seed = dash == std::string::npos ? 1 : std::stoull(range); seed <= last; ++seed)
    seeds.push_back(seed);
  for (uint64_t count = 0; dash == std::string::npos && count < last / 5; ++count)
    seeds.push_back(second_range_first_seed + count);
  return seeds;
}

bool is_in_manual(std::string_view entry) {
  const size_t colon = entry.find(": ");
  std::ifstream page{std::string(entry.substr(0, colon))};
  for (std::string line; std::getline(page, line);) {
    if (line.starts_with('#') && line.substr(line.find(' ') + 1) == entry.substr(colon + 2)) return true;
  }
  return false;
}

struct QuietLog {
  QuietLog() {
    spdlog::set_level(setting("BELLHOP_TEST_SEED").empty() ? spdlog::level::off : spdlog::level::debug);
  }
  ~QuietLog() { spdlog::set_level(before); }
  const spdlog::level::level_enum before = spdlog::get_level();
};

class FailedStories {
 public:
  void add(uint64_t seed, const PlayedStory& story) {
    const std::string summary = "BELLHOP_TEST_SEED=" + std::to_string(seed) + ": " + story.fault + "\n";
    for (const std::string_view name : story.trait_names) {
      tallies_[name].played++;
      if (!story.fault.empty()) tallies_[name].failed++;
    }
    if (story.fault.empty()) return;
    summaries_.push_back(summary);
    if (shortest_.empty() || summary.size() + story.record.size() < shortest_.size())
      shortest_ = summary + story.record;
  }
  size_t count() const { return summaries_.size(); }

  std::string report() const {
    constexpr size_t traits_max = 10, summaries_max = 2000;
    std::string text = std::to_string(count()) + " stories fail. The shortest:\n" + shortest_ + "\n";
    // The traits that fail most often come first: they are the likely causes.
    std::multimap<size_t, std::string, std::greater<>> lines;
    for (const auto& [name, tally] : tallies_) {
      if (tally.failed == 0) continue;
      lines.emplace(1'000'000 * tally.failed / tally.played, std::to_string(tally.failed) + " of " +
                                                                 std::to_string(tally.played) + " with '" +
                                                                 std::string(name) + "'\n");
    }
    lines.erase(std::ranges::next(lines.begin(), traits_max, lines.end()), lines.end());
    for (const auto& line : lines) text += line.second;
    for (size_t at = 0; at < std::min(count(), summaries_max); ++at) text += summaries_[at];
    return text;
  }

 private:
  struct Tally {
    size_t played = 0, failed = 0;
  };

  std::map<std::string_view, Tally> tallies_;  // by trait
  std::vector<std::string> summaries_;
  std::string shortest_;
};

}  // namespace

TEST_CASE_METHOD(QuietLog, "in any story each run ends in one place, and nothing still waits", "[stories]") {
  const std::string digest_path = setting("BELLHOP_TEST_DIGEST");
  StoryOptions options{.makes_digest = !digest_path.empty(),
                       .records_frames = !setting("BELLHOP_TEST_SEED").empty()};
  std::istringstream texts(setting("BELLHOP_TEST_WITHOUT"));
  for (std::string text; std::getline(texts, text, '|');) options.without.push_back(text);
  std::ofstream digest;
  if (options.makes_digest) digest.open(digest_path);

  FailedStories failed;
  std::map<std::string_view, std::vector<uint64_t>> excused;  // the seeds
  for (const uint64_t seed : wanted_seeds()) {
    INFO("BELLHOP_TEST_SEED=" << seed);
    const PlayedStory story = play_story(seed, options);
    if (options.makes_digest) digest << "story " << seed << "\n" << story.digest;
    for (const std::string_view excuse : story.excuses) excused[excuse].push_back(seed);
    failed.add(seed, story);
  }
  if (options.makes_digest) REQUIRE(digest.flush().good());
  std::string counts;
  for (const auto& [excuse, seeds] : excused) {
    const bool is_fault = std::ranges::count(known::faults, excuse, &known::Fault::name) != 0;
    counts += std::to_string(seeds.size()) + " from seed " + std::to_string(seeds.front()) +
              " on: " + (is_fault ? "known fault: " : "") + std::string(excuse) + "\n";
    INFO("an excuse names the manual's entry " << excuse);
    CHECK((is_fault || is_in_manual(excuse)));
  }
  if (!counts.empty()) WARN("stories with an excuse:\n" << counts);
  INFO(failed.report());
  CHECK(failed.count() == 0);
}

TEST_CASE_METHOD(QuietLog, "each known fault shows in its story, and is in the manual", "[stories]") {
  for (const known::Fault& fault : known::faults) {
    INFO("BELLHOP_TEST_SEED=" << fault.seed << ": " << fault.name);
    CHECK(is_in_manual(fault.entry));
    const PlayedStory story = play_story(fault.seed, {});
    CHECK(story.fault.empty());
    INFO("remove the excuse if the fault is fixed, and otherwise find a seed that shows it");
    CHECK(story.excuses.contains(fault.name));
  }
}

TEST_CASE_METHOD(QuietLog, "a seed gives the same frames, whatever was played before", "[stories]") {
  constexpr uint64_t count = 50;
  std::map<uint64_t, std::string> digests;
  for (uint64_t index = 0; index < count; ++index) {
    for (const uint64_t seed : {1 + index, second_range_first_seed + index})
      digests[seed] = play_story(seed, {.makes_digest = true}).digest;
  }
  for (auto each = digests.rbegin(); each != digests.rend(); ++each) {
    const uint64_t seed = each->first;
    INFO("BELLHOP_TEST_SEED=" << seed);
    const bool is_same = play_story(seed, {.makes_digest = true}).digest == digests[seed];
    CHECK((is_same && !digests[seed].empty()));
  }
}

}  // namespace bellhop::test::model
