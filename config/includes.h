// include: adds the pipelines, routes and queues of shared files to the main file's tree, before the sections
// are loaded.
#pragma once

#include <string>
#include "config/problems.h"
#include "config/yaml_tree.h"

namespace bellhop::config {

inline constexpr size_t yaml_file_bytes_max = 4 << 20;

// `name` is the main file's, to which paths are relative. False: an included file is missing or wrong, so
// errors about the rest would mislead. Blocks as long as the files do.
bool add_includes(YamlNode& tree, const std::string& name, Problems& problems);
// The tree of one included file. `problems` gets what such a file may not have.
YamlNode parse_included(std::string_view text, const std::string& path, Problems& problems);

}  // namespace bellhop::config
