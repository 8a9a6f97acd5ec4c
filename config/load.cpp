#include "config/load.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "config/includes.h"
#include "config/load_retention.h"
#include "config/load_sections.h"
#include "config/lookalikes.h"
#include "config/read_file.h"
#include "config/source.h"
#include "config/url_parameters.h"
#include "config/url_password.h"
#include "config/yaml_tree.h"

namespace bellhop::config {

namespace {

void name_sections(Section& root) {
  // In the sample's order, which is how an error lists them.
  for (const char* key : {"include",   "service", "listen", "broker", "stores", "claim_check", "stamp",
                          "pipelines", "runs",    "traces", "routes", "queues", "kept_queues", "role",
                          "slip",      "consume", "spool",  "http",   "limits", "admin",       "log"}) {
    root.known(key);
    const std::string_view name = key;
    if (name != "spool" && name != "kept_queues" && name != "traces" && name != "role") root.allow_empty(key);
  }
}

bool has_encrypting_store(const YamlNode& tree) {
  const auto encrypts = [](const YamlEntry& store) {
    return std::ranges::contains(store.value.entries, "encrypt", &YamlEntry::key);
  };
  return std::ranges::any_of(tree.entries, [&encrypts](const YamlEntry& section) {
    return section.key == "stores" && std::ranges::any_of(section.value.entries, encrypts);
  });
}

void load_root(const YamlNode& tree, Config& config, Problems& problems) {
  Section root(Value(tree, Place{}, "", problems));
  if (!root.ok()) return;
  if (has_encrypting_store(tree)) problems.guard_identities();
  name_sections(root);
  UrlParameters parameters;
  load_service(root, config);
  load_broker(root, config, parameters);
  load_listen(root, config);
  // A URL that was left unchecked may have a login.
  if (config.broker.urls.empty() && problems.empty()) config.broker.username = "unknown";
  load_stores(root, config);
  load_claim_check(root, config);
  load_stamp(root, config);
  load_consume(root, config);
  load_pipelines(root, config);
  load_runs(root, config);
  load_traces(root, config);
  load_queues(root, config);
  load_role(root, config);
  load_spool(root, config);
  load_http(root, config);
  load_routes(root, config);
  check_guests(root, config);
  load_slip(root, config);
  load_limits(root, parameters, config);
  load_admin(root, config);
  load_log(root, config);
  // As in Compose files, such keys hold anchors.
  root.finish("x-");
  warn_of_growing_stores(root, config);
}

// The including file may have the login and the spool that these sections need.
void load_shared(const YamlNode& tree, Config& config, Problems& problems) {
  Section root(Value(tree, Place{}, "", problems));
  name_sections(root);
  config.broker.username = "unknown";
  config.spool.emplace();
  load_pipelines(root, config);
  load_queues(root, config);
  load_routes(root, config);
  load_slip(root, config);
}

void load_yaml(std::string_view yaml, const std::string& name, Loaded& out, Problems& problems) {
  YamlNode& tree = out.origins.tree;
  if (problems.leniency().is_shared) {
    tree = parse_included(yaml, name, problems);
    if (problems.empty()) load_shared(tree, out.config, problems);
  } else if (parse_yaml(yaml, tree, problems) && add_includes(tree, name, problems)) {
    load_root(tree, out.config, problems);
  }
}

Loaded load(std::string_view yaml, const std::string& name, Leniency leniency, bool is_readable_by_all) {
  Loaded out;
  Problems problems(leniency);
  load_yaml(yaml, name, out, problems);
  explain_lookalikes(yaml, problems, [&name](std::string_view text, Problems& found) {
    Loaded ignored;
    load_yaml(text, name, ignored, found);
  });
  if (is_readable_by_all)
    problems.warn_of_secret(
        "is a secret, and every user of this host may read the file: chmod o-r the file, or put the secret "
        "elsewhere, as in ${file:/run/secrets/x}");
  out.lacks_only_files = !problems.empty() && !problems.has_wrong_text();
  out.files = problems.files();
  out.errors = problems.lines(name);
  out.warnings = problems.warning_lines(name);
  out.unchecked = problems.unchecked_lines(name);
  out.unchecked_keys = problems.unchecked_keys();
  out.origins.files = problems.included();
  out.origins.files.insert(out.origins.files.begin(), name);
  return out;
}

}  // namespace

// In a good file they are text, which may be meant.
void explain_lookalikes(std::string_view yaml, Problems& problems,
                        const std::function<void(std::string_view, Problems&)>& read) {
  const std::vector<Lookalike> found = find_lookalikes(yaml);
  for (const Lookalike& each : found) {
    if (!each.is_quoted && !each.is_common_in_text)
      problems.warn(each.place, "yaml", each.what + " is taken as text: " + each.advice);
  }
  if (found.empty() || problems.empty()) return;
  Problems without(problems.leniency());
  read(without_lookalikes(yaml), without);
  if (problems.has_errors_of(without)) return;
  const bool are_all_quoted = std::ranges::all_of(found, &Lookalike::is_quoted);
  Problems causes;
  for (const std::string& file : problems.files()) causes.note_file(file);
  for (const Lookalike& each : found) {
    if (!each.is_quoted || are_all_quoted)
      causes.add(each.place, "yaml", each.what + ": " + each.advice + ", here and in the rest of the file");
  }
  problems = std::move(causes);
}

Loaded load_text(std::string_view yaml, const std::string& name, Leniency leniency) {
  return load(yaml, name, leniency, false);
}

Loaded load_file(const std::string& path, Leniency leniency) {
  const Result<std::string> text = read_file(path, yaml_file_bytes_max);
  if (text) {
    struct stat info{};
    Loaded out =
        load(text.value(), path, leniency, ::stat(path.c_str(), &info) == 0 && (info.st_mode & S_IROTH) != 0);
    out.files.push_back(path);
    return out;
  }
  Loaded out;
  out.files.push_back(path);
  out.errors.push_back(without_identities(without_password(path)) + ": " + text.error());
  out.lacks_only_files = true;
  return out;
}

Loaded load_pipelines_only(const Source& source) {
  Loaded whole = load(source);
  if (whole.errors.empty()) return whole;
  const Result<std::string> text =
      source.text ? Result<std::string>(*source.text) : read_file(source.name, yaml_file_bytes_max);
  YamlNode tree;
  Problems problems;
  if (!text || !parse_yaml(text.value(), tree, problems) || !add_includes(tree, source.name, problems))
    return whole;
  Section root(Value(tree, Place{}, "", problems));
  if (!root.ok()) return whole;
  name_sections(root);
  Loaded part;
  UrlParameters parameters;
  load_service(root, part.config);
  load_broker(root, part.config, parameters);
  load_pipelines(root, part.config);
  load_runs(root, part.config);
  load_queues(root, part.config);
  load_role(root, part.config);
  root.finish("x-");
  return problems.empty() ? part : whole;
}

}  // namespace bellhop::config
