#include "config/source.h"

#include <cstdlib>

#include "config/load_retention.h"

namespace bellhop::config {

namespace {

// `NAME:3:17: key: text` becomes `--store: key: text`.
void name_origins(const Source& source, std::vector<std::string>& problems) {
  for (std::string& problem : problems) {
    const size_t place_at = source.name.size() + 1, text_at = problem.find(": ", place_at);
    if (text_at == std::string::npos) continue;
    const size_t line = std::strtoul(problem.c_str() + place_at, nullptr, 10);
    if (line >= 1 && line <= source.line_origins.size())
      problem.replace(0, text_at, source.line_origins[line - 1]);
  }
}

// Without a file, a store's keys are its URL's parameters.
void advise_store_url(std::vector<std::string>& warnings) {
  for (std::string& warning : warnings) {
    if (!warning.ends_with(retention_advice)) continue;
    warning.resize(warning.size() - retention_advice.size());
    warning +=
        "give its URL a retention, longer than any message waits, or `never`, as in "
        "--store 'file:///PATH?retention=30d'";
  }
}

}  // namespace

Loaded load(const Source& source) {
  if (!source.text) return load_file(source.name, source.leniency);
  Loaded loaded = load_text(*source.text, source.name, source.leniency);
  name_origins(source, loaded.errors);
  name_origins(source, loaded.warnings);
  if (source.is_generated()) advise_store_url(loaded.warnings);
  return loaded;
}

}  // namespace bellhop::config
