#include "config/origins.h"

#include <algorithm>

namespace bellhop::config {

std::string Origins::of(std::initializer_list<KeyOrIndex> path) const {
  const YamlNode* node = &tree;
  Place place;
  for (const KeyOrIndex& each : path) {
    if (const size_t* const index = std::get_if<size_t>(&each)) {
      if (*index >= node->items.size()) return {};
      node = &node->items[*index];
      place = node->place;
    } else {
      const auto entry = std::ranges::find(node->entries, std::get<std::string_view>(each), &YamlEntry::key);
      if (entry == node->entries.end()) return {};
      node = &entry->value;
      place = entry->place;
    }
  }
  return files.at(place.file) + ":" + std::to_string(place.line);
}

}  // namespace bellhop::config
