#include "config/route_index.h"

#include <algorithm>
#include <set>

#include "config/topic.h"
#include "proto/table.h"

namespace bellhop::config {

namespace {

constexpr size_t any_position = SIZE_MAX;  // of a word that follows a `#`

size_t text_hash(std::string_view text) {
  return std::hash<std::string_view>()(text);
}

// `where`: a word's position in the key, or the hash of a header's name.
size_t term_of(size_t where, size_t value_hash) {
  return where * 31 + value_hash;
}

}  // namespace

void RouteIndex::add(const Route& route, size_t number) {
  std::set<size_t> path;
  size_t position = 0;
  for (const std::string& word : topic_words(route.match_routing_key.value_or(""))) {
    if (word == "#")
      position = any_position;
    else if (word != "*")
      path.insert(term_of(position, text_hash(word)));
    if (position != any_position) ++position;
  }
  word_terms_.insert(path.begin(), path.end());
  for (const auto& [name, text] : route.match_headers) {
    const size_t term = term_of(text_hash(name), text_hash(text));
    header_name_hashes_.insert(text_hash(name));
    header_terms_.insert(term);
    path.insert(term);
  }
  size_t node = 0;
  for (const size_t term : path) {
    node = nodes_[node].children.try_emplace(term, nodes_.size()).first->second;
    if (node == nodes_.size()) nodes_.emplace_back();
  }
  nodes_[node].routes.push_back(number);
  routes_.push_back(number);
}

size_t RouteIndex::collect_terms(std::string_view routing_key, Bytes header_fields, Terms& terms) const {
  size_t count = 0;
  // A repeated term would make walk() visit the same nodes again, at every level of the tree.
  const auto keep = [&terms, &count](const std::unordered_set<size_t>& known, size_t term) {
    if (known.contains(term) && count < terms.size() &&
        std::count(terms.begin(), terms.begin() + count, term) == 0)
      terms[count++] = term;
  };
  size_t position = 0;
  for (KeyWords words(routing_key); !word_terms_.empty() && words.more(); words.drop_front()) {
    const size_t word_hash = text_hash(words.front());
    keep(word_terms_, term_of(position++, word_hash));
    keep(word_terms_, term_of(any_position, word_hash));
  }
  proto::TableCursor cursor(header_terms_.empty() ? Bytes() : header_fields);
  while (const auto field = cursor.next()) {
    const size_t name_hash = text_hash(field->name);
    if (!header_name_hashes_.contains(name_hash)) continue;
    proto::FieldDigits digits;
    if (const auto text = proto::field_text(*field, digits))
      keep(header_terms_, term_of(name_hash, text_hash(*text)));
  }
  std::sort(terms.begin(), terms.begin() + count);
  return count;
}

}  // namespace bellhop::config
