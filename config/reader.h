// Walks a YamlNode tree while a section is loaded. It knows each value's key path and place, turns it into a
// plain type, and reports what is wrong. A read that fails reports once and leaves its target as it was, so
// that loading goes on.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/expand.h"
#include "config/problems.h"
#include "config/yaml_tree.h"

namespace bellhop::config {

// One value of the file. Borrows the tree and the problems.
class Value {
 public:
  Value(const YamlNode& node, Place place, std::string path, Problems& problems)
      : node_(&node), written_(&node), place_(place), path_(std::move(path)), problems_(&problems) {}

  // A value that the loader has taken out of this one, such as a URL's parameter.
  Value part(const YamlNode& node, const std::string& path_suffix) const;

  const std::string& path() const { return path_; }
  bool is_mapping() const { return node_->kind == YamlNode::Kind::mapping; }
  bool is_sequence() const { return node_->kind == YamlNode::Kind::sequence; }
  bool is_scalar() const { return node_->kind == YamlNode::Kind::scalar; }

  // Reports `text` at this value, or at its key when the value is empty. It adds the variables and files that
  // the value comes from.
  void error(std::string text) const;
  // Likewise, of a file that the value names and that is not there.
  void error_outside(std::string text) const;
  // Reports "'<value as written>' <text>", with ${...} unexpanded. Only for values that are no secrets.
  void error_with_value(const std::string& text) const;

  // Reports what an operator should know, and may want as it is.
  void warning(std::string text) const;

  // Each reports a value of another kind, and returns nothing for it.
  std::optional<std::string> text() const;       // expanded; UTF-8 without NUL bytes or guarded keys
  std::optional<Expansion> marked_text() const;  // likewise
  // Expanded; any bytes but NUL. Remembers whether the secret stands in the file itself.
  std::optional<std::string> secret() const;
  std::optional<bool> boolean() const;
  std::optional<uint64_t> integer(uint64_t least, uint64_t most) const;
  std::optional<uint64_t> bytes(uint64_t least, uint64_t most = std::numeric_limits<uint64_t>::max()) const;
  // `also` ends an error with what else the key takes.
  std::optional<uint64_t> time_ms(uint64_t least, uint64_t most, const char* also = "") const;
  std::optional<uint32_t> mode() const;
  // `of` says what the entries are, for the error.
  std::optional<std::vector<Value>> sequence(const std::string& of) const;
  // A mapping whose keys are names that the operator chose. Reports keys that are there twice, and leaves
  // them out.
  std::optional<std::vector<std::pair<std::string, Value>>> named(const std::string& of) const;

  const YamlNode& node() const { return *node_; }
  Place place() const { return place_; }
  Problems& problems() const { return *problems_; }

  // As text(), with what the key takes in the error for another kind.
  std::optional<std::string> text_of(const std::string& allowed) const;
  // Any bytes but NUL, for a caller that shows none of them.
  std::optional<Expansion> expanded() const;

 private:
  std::string with_sources(std::string error) const;

  const YamlNode* node_;
  const YamlNode* written_;  // node_, or the file's node of which it is a part
  Place place_;              // the value's; its key's when it has none
  std::string path_;
  Problems* problems_;
};

// A mapping with a fixed set of keys. Asking for a key makes it known; finish() reports the others.
class Section {
 public:
  explicit Section(const Value& value);  // reports another kind than a mapping
  bool ok() const { return ok_; }

  // The key's value, nothing when the file does not have it.
  std::optional<Value> find(const std::string& key);
  // Likewise; an empty mapping when the file does not have it.
  Value find_mapping(const std::string& key);
  // Makes a key known without reading it.
  void known(const std::string& key);
  // The key may stand without a value, as when all below it is commented out, and then counts as absent. Only
  // for a list or mapping that means the same empty as absent.
  void allow_empty(const std::string& key) { may_be_empty_.push_back(key); }
  // Gives a key the value that the file has for it in another place. Reports the key if it is here too.
  void supply(const std::string& key, const Value& value);
  // Reports `text` for a key that the file does not have, at the section's place.
  void missing(const std::string& key, const std::string& text) const;
  // Keys that begin with `free_prefix` are the operator's own.
  void finish(std::string_view free_prefix = {}) const;
  // In place of finish(), when the other keys are not known: reports only misspellings of the known ones.
  void finish_known() const;

  void read(const std::string& key, std::string& out);
  void read(const std::string& key, bool& out);
  template <typename T>
  void read_integer(const std::string& key, T& out, uint64_t least, uint64_t most) {
    if (const auto value = find(key))
      if (const auto number = value->integer(least, most)) out = static_cast<T>(*number);
  }
  void read_time_ms(const std::string& key, uint32_t& out, uint32_t least);
  void read_bytes(const std::string& key, uint64_t& out, uint64_t least);
  template <typename T>
  void read_choice(const std::string& key, T& out, const std::vector<std::pair<std::string, T>>& choices) {
    const auto value = find(key);
    if (!value) return;
    std::vector<std::string> names;
    names.reserve(choices.size());
    for (const auto& choice : choices) names.push_back(choice.first);
    if (const auto chosen = choose(*value, names)) out = choices[*chosen].second;
  }

 private:
  static std::optional<size_t> choose(const Value& value, const std::vector<std::string>& names);
  std::string path_of(const std::string& key) const;
  std::string unknown(const std::string& key) const;

  Value value_;
  bool ok_;
  std::vector<std::string> known_, may_be_empty_;
  std::map<std::string, Value> supplied_;
};

}  // namespace bellhop::config
