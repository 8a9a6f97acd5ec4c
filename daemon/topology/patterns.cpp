#include "daemon/topology/patterns.h"

#include "config/queue_names.h"
#include "daemon/broker/policies.h"
#include "proto/text.h"

namespace bellhop {

namespace {

// Takes bellhop's prefix off a name, and returns its pattern.
std::string take_own_prefix(std::string_view& name) {
  for (const char* prefix : {"bellhop.return.", "bellhop.lock."}) {
    if (take_prefix(name, prefix)) return as_pattern(prefix);
  }
  const size_t delay_end = name.find('.', config::wait_prefix.size());
  if (!name.starts_with(config::wait_prefix) || delay_end == std::string_view::npos) return "";
  name.remove_prefix(delay_end + 1);
  return R"(bellhop\.wait\.\w+\.)";
}

// Likewise for its suffixes, as in Q.dlq.bellhop-lock.
std::string take_own_suffixes(std::string_view& name) {
  const std::string_view whole = name;
  for (const std::string_view suffix : {".bellhop-lock", ".bellhop-probe", ".dlq", ".parked"}) {
    if (name.ends_with(suffix)) name.remove_suffix(suffix.size());
  }
  return as_pattern(std::string(whole.substr(name.size())));
}

std::string one_of_patterns(const std::set<std::string>& patterns) {
  if (patterns.size() == 1) return *patterns.begin();
  return "(" + joined(patterns, "|") + (patterns.contains("") ? ")?" : ")");
}

std::set<std::string> factored_patterns(const Permissions::Names& names,
                                        const std::set<std::string>& whole_pipelines) {
  struct Affixes {
    std::set<std::string> prefixes, suffixes;  // of the names with a prefix
    std::set<std::string> plain_suffixes;      // of those without
  };
  std::map<std::string, Affixes> by_queue;
  for (const auto& [name, purpose] : names) {
    std::string_view queue = name;
    const std::string prefix = take_own_prefix(queue), suffix = take_own_suffixes(queue);
    const auto pipeline = std::ranges::find_if(whole_pipelines, [queue](const std::string& each) {
      return queue.starts_with(each + ".") && each != "amq" && each != "bellhop";
    });
    const bool is_whole = pipeline != whole_pipelines.end();
    Affixes& affixes =
        by_queue[is_whole ? as_pattern(*pipeline) + R"(\..+)" : as_pattern(std::string(queue))];
    (prefix.empty() ? affixes.plain_suffixes : affixes.suffixes).insert(is_whole ? "" : suffix);
    if (!prefix.empty()) affixes.prefixes.insert(prefix);
  }
  // Any prefix with any suffix adds only bellhop's own names for that queue. A queue is named a second time
  // where it would add more, such as configure on Q because of Q.dlq and bellhop.return.Q.
  std::map<std::pair<std::string, std::string>, std::set<std::string>> by_affixes;
  for (auto& [queue, affixes] : by_queue) {
    auto& [prefixes, suffixes, plain_suffixes] = affixes;
    if (!std::ranges::includes(plain_suffixes, suffixes)) {
      by_affixes[{one_of_patterns(prefixes), one_of_patterns(suffixes)}].insert(queue);
      prefixes.clear();
    }
    prefixes.insert("");
    if (!plain_suffixes.empty())
      by_affixes[{one_of_patterns(prefixes), one_of_patterns(plain_suffixes)}].insert(queue);
  }
  std::set<std::string> patterns;
  for (const auto& [around, queues] : by_affixes)
    patterns.insert(around.first + one_of_patterns(queues) + around.second);
  return patterns;
}

}  // namespace

std::set<std::string> patterns_of(const Permissions::Names& names) {
  std::set<std::string> patterns;
  for (const auto& [name, purpose] : names) {
    std::string_view rest = name;
    const std::string prefix = take_own_prefix(rest);
    patterns.insert(prefix + as_pattern(std::string(rest)));
  }
  return patterns;
}

std::string permission_pattern(const Permissions::Names& names,
                               const std::set<std::string>& whole_pipelines) {
  if (names.empty()) return "^$";
  std::string pattern;
  for (const auto& form :
       {patterns_of(names), factored_patterns(names, {}), factored_patterns(names, whole_pipelines)}) {
    pattern = "^(" + joined(form, "|") + ")$";
    if (pattern.size() <= pattern_bytes_max * 3 / 4) break;
  }
  return pattern;
}

}  // namespace bellhop
