// Origins: where the files of a configuration say something, for commands that explain it.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "config/yaml_tree.h"

namespace bellhop::config {

struct Origins {
  using KeyOrIndex = std::variant<std::string_view, size_t>;

  YamlNode tree;                   // with what is included; a list's order is that of the Config
  std::vector<std::string> files;  // by Place::file

  // `file:line` of a key or a list's entry, as in {"routes", i}. Empty: no file has it.
  std::string of(std::initializer_list<KeyOrIndex> path) const;
};

}  // namespace bellhop::config
