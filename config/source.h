// Where a configuration comes from: a file, or text from a variable, a pipe or the flags of `bellhop run`.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "config/load.h"

namespace bellhop::config {

struct Source {
  Source(std::string path) : name(std::move(path)) {}  // NOLINT(google-explicit-constructor)
  Source(const char* path) : name(path) {}             // NOLINT(google-explicit-constructor)
  Source(std::string shown, std::string yaml) : name(std::move(shown)), text(std::move(yaml)) {}

  // Nobody has seen such text, so its errors name flags or variables instead of lines.
  bool is_generated() const { return !line_origins.empty(); }

  std::string name;                          // the file's path, or what messages call the text
  std::optional<std::string> text;           // unset: the file is read at each load
  std::vector<std::string> line_origins;     // of generated text: the flag or variable behind each line
  std::map<std::string, std::string> flags;  // of generated text: what the command line gave, without dashes
  Leniency leniency;
};

// Blocks as long as the files do.
Loaded load(const Source& source);
// For commands that only ask the broker. If only other sections are wrong, as when this shell lacks a store's
// variable, the result has no errors, and only service, broker, pipelines, runs, queues and role are set.
Loaded load_pipelines_only(const Source& source);

}  // namespace bellhop::config
