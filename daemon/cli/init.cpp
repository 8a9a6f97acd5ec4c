#include "daemon/cli/init.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>

#include "config/store_url.h"
#include "config/yaml_string.h"
#include "daemon/base/problem_lines.h"
#include "daemon/base/shell_word.h"
#include "daemon/base/write_fully.h"
#include "daemon/claims/drivers/driver_table.h"
#include "daemon/cli/default_sockets.h"
#include "daemon/cli/folders.h"
#include "daemon/cli/location.h"
#include "daemon/cli/service_account.h"
#include "daemon/os/errno_text.h"
#include "daemon/os/file_descriptor.h"
#include "daemon/os/random_bytes.h"
#include "proto/uuid.h"

namespace bellhop {

namespace {

namespace fs = std::filesystem;

constexpr const char* starter_pipeline = R"(
# Each step of a pipeline is a queue, as in orders.charge. With `advance: ack`, a plain consumer's ack sends
# the message on. To try it, uncomment the next four lines and publish with the routing key orders.
# pipelines:
#   orders: { declare: true, advance: ack, retry: [10s, 1m], steps: [validate, charge, ship] }
# routes:
#   - { name: orders, match: { exchange: "", routing_key: orders }, slip: { pipeline: orders } }
)";

constexpr const char* starter_bucket_claims = R"(claim_check:
  # A request to a bucket takes tens of milliseconds and is billed, so the broker carries smaller bodies.
  threshold: 1MiB
  inline_fallback: 8MiB)";

constexpr const char* starter_endpoint =
    R"(  # Without `endpoint`, this bucket is at AWS. For a server such as MinIO, add endpoint: "http://HOST:9000".
  # The keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from access_key and secret_key here.
)";

bool is_system_folder(const fs::path& folder) {
  return folder.string().starts_with("/etc/") || folder == "/etc";
}

std::string socket_beside(const fs::path& folder) {
  const std::string socket = (folder / client_socket_name).string();
  return socket.size() < sizeof(sockaddr_un::sun_path) ? socket : default_socket_to_serve();
}

// The port asks for the login that the broker asked for. What a variable holds must not reach the file.
std::string users_yaml(const std::string& url) {
  const config::Broker broker =
      config::load_text("broker: { url: " + config::yaml_string(url) + " }", "").config.broker;
  if (!broker.has_credentials()) return {};
  std::string password = broker.password_for(broker.urls.front());
  const size_t scheme_end = url.find("://"), login_end = url.find('@');
  const size_t colon = url.find(':', scheme_end == std::string::npos ? 0 : scheme_end + 1);
  if (login_end == std::string::npos || colon > login_end)
    password = proto::view(proto::UuidGenerator(random_bytes).next());
  else if (url.find("${", colon) < login_end)
    password = url.substr(colon + 1, login_end - colon - 1);
  return "users: { " + config::yaml_string(broker.username_for(broker.urls.front())) + ": " +
         config::yaml_string(password) + " }";
}

std::string starter_listen(const std::string& listen, const std::string& socket, const std::string& broker) {
  const bool is_tcp = is_tcp_address(listen);
  std::error_code ignored;
  const std::string path = listen.empty() || is_tcp ? socket : fs::absolute(listen, ignored).string();
  return "  - unix: " + config::yaml_string(path) + "\n" +
         (is_tcp ? "  - " + tcp_listen_yaml(listen, users_yaml(broker)) + "\n" : "");
}

Result<config::Source> starter_of(const fs::path& folder, const Settings& settings) {
  if (const auto checked = check_listen(settings.listen); !checked) return Error{checked.error()};
  const bool is_system = is_system_folder(folder);
  std::string broker = settings.broker.value(), store = settings.store.value();
  if (broker.empty()) broker = "amqp://guest:guest@localhost:5672";
  if (store.empty()) store = is_system ? "/var/lib/bellhop/claims" : (folder / "claims").string();
  Result<config::StoreKeys> keys = config::parse_store_url(store);
  if (!keys) return Error{settings.store.origin() + " " + keys.error()};
  if (std::ranges::none_of(keys.value(), [](const auto& key) { return key.first == "retention"; }))
    keys.value().emplace_back("retention", "30d");
  const bool has_credentials = url_has_credentials(broker);
  const bool is_bucket = std::ranges::any_of(
      keys.value(), [](const auto& key) { return key.first == "bucket" || key.first == "container"; });

  config::Source source{"the command line", ""};
  // Each line is noted with the setting that an error in it is about.
  const auto add = [&source](const Setting& about, const std::string& lines) {
    *source.text += lines;
    source.line_origins.insert(source.line_origins.end(),
                               static_cast<size_t>(std::ranges::count(lines, '\n')), about.origin());
  };
  add(settings.broker,
      "# `bellhop check` explains this file, and `bellhop doctor` tries it. `man bellhop.yaml` lists "
      "all keys.\n"
      "\n"
      "# Without user:password, each client's own go to the broker. ${NAME} reads a variable.\n"
      "broker:\n"
      "  url: " +
          config::yaml_string(broker) + "\n");
  add(settings.listen,
      "\n# Where clients connect. The admin socket is beside the first Unix socket.\n"
      "listen:\n" +
          starter_listen(settings.listen.value(),
                         is_system ? default_socket_to_serve() : socket_beside(folder), broker));
  add(settings.store,
      std::string("\n# Bodies of ") + (is_bucket ? "1 MiB" : "64 KiB") +
          " or more go here. Publishers and consumers need the same directory or bucket.\n"
          "# Keep `retention` longer than any message waits in a queue. bellhop removes older payloads from "
          "a\n"
          "# directory. A bucket needs a lifecycle rule, or `bellhop sweep claims --payloads`.\n"
          "stores:\n"
          "  claims: " +
          config::store_yaml(keys.value()) + "\n");
  const bool is_s3 = std::ranges::contains(keys.value(), config::StoreKeys::value_type{"type", "s3"});
  if (is_s3 && !std::ranges::contains(keys.value(), "endpoint", &config::StoreKeys::value_type::first))
    add(settings.store, starter_endpoint);
  add(settings.store,
      std::string(is_bucket ? starter_bucket_claims : "claim_check: { inline_fallback: 8MiB }") +
          "  # while the store is down, the broker carries bodies up to this size\n");
  if (has_credentials) {
    add(settings.broker,
        "\n# For curl and `bellhop publish`, `receive` and `work`. \"#\" is any name; \"\" publishes to "
        "queues.\n"
        "http:\n"
        "  enabled: true\n"
        "  publish: [\"\", \"#\"]\n"
        "  consume: [\"#\"]\n");
  }
  add(settings.broker, starter_pipeline);
  return source;
}

// As the first start would, so that `doctor` finds stores that are ready.
void prepare_directories(const config::Config& config) {
  for (const config::Store& store : config.stores) driver_of(store)->adopt_directory();
}

// It may hold a password, so only its owner may read it, and the group of `account`.
Result<void> write_starter(const fs::path& file, const std::string& text, const config::Config& config,
                           const std::optional<ServiceAccount>& account) {
  std::error_code ignored;  // open() will say what is wrong
  if (fs::create_directories(file.parent_path(), ignored) && account)
    ::chmod(file.parent_path().c_str(), 0755);
  const FileDescriptor fd(::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!fd.is_open())
    return Error{errno == EEXIST ? file.string() + " exists already: remove it, or name another with --config"
                                 : "cannot write " + file.string() + ": " + errno_text(errno)};
  Result<void> done = write_fully(fd.get(), text);
  if (done && account && (::fchown(fd.get(), 0, account->gid) != 0 || ::fchmod(fd.get(), 0640) != 0))
    done = Error{errno_text(errno)};
  if (done)
    done = account ? make_folders_for(*account, config) : make_folders(config);
  else
    done = Error{"cannot write " + file.string() + ": " + done.error()};
  if (!done) ::unlink(file.c_str());
  return done;
}

}  // namespace

int init(const std::string& file, const Settings& settings, std::ostream& out, std::ostream& err) {
  std::error_code ignored;
  const fs::path path = fs::weakly_canonical(fs::absolute(file, ignored), ignored);
  const Result<config::Source> starter = starter_of(path.parent_path(), settings);
  if (!starter) return fail_with(2, err, starter.error());
  const config::Loaded loaded = config::load(starter.value());
  if (print_errors(err, loaded.errors)) return 2;
  if (file == "-") {
    out << *starter.value().text;
    return 0;
  }
  for (const config::Store& store : loaded.config.stores) {
    if (const auto mount = driver_of(store)->check_mount(); !mount) return fail_with(1, err, mount.error());
  }
  const auto account = is_system_folder(path.parent_path()) ? find_service_account() : std::nullopt;
  if (const auto written =
          write_starter(path.empty() ? fs::path(file) : path, *starter.value().text, loaded.config, account);
      !written)
    return fail_with(1, err, written.error());
  if (account)
    act_as(*account, [&loaded] { prepare_directories(loaded.config); });
  else
    prepare_directories(loaded.config);
  const auto found = find_config({});
  const bool is_found = found && found.value() && fs::equivalent(found.value()->name, path, ignored);
  const std::string option = is_found ? "" : " -c " + shell_word(file);
  const char* const program = account ? "\n  sudo -u bellhop bellhop " : "\n  bellhop ";
  if (starter.value().text->contains(starter_endpoint))
    out << "If the bucket is not at AWS, but on a server such as MinIO, add endpoint: \"http://HOST:9000\" "
           "to the store.\n";
  out << "Wrote " << file << " and made its folders. "
      << (settings.broker.value().empty() ? "Put your broker into broker.url, then:" : "Next:") << program
      << "doctor" << option << program << "run" << option << '\n';
  return 0;
}

}  // namespace bellhop
