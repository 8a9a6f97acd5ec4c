#include "daemon/cli/location.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "config/sockets.h"
#include "daemon/cli/admin_client.h"
#include "daemon/cli/default_sockets.h"

namespace bellhop {

namespace {

using FoundConfig = Result<std::optional<config::Source>>;
using Paths = std::map<std::string, std::string>;

constexpr uint64_t paths_ms_max = 5000;

bool is_present(const std::string& path) {
  return ::access(path.c_str(), F_OK) == 0;
}

// What GET /paths says on either socket.
Result<Paths> ask_paths(const std::string& socket, uint64_t within_ms) {
  const auto answer = AdminClient(socket).get("/paths", within_ms);
  if (!answer) return Error{answer.error()};
  const auto json = nlohmann::json::parse(answer.value().body, nullptr, false);
  if (answer.value().status != 200 || !json.is_object())
    return Error{socket + " answered GET /paths with status " + std::to_string(answer.value().status) +
                 ", and not with bellhop's paths: check that it is the socket of a running bellhop"};
  Paths paths;
  for (const auto& [key, value] : json.items()) {
    if (value.is_string()) paths[key] = value.get<std::string>();
  }
  return paths;
}

// In a container, the folder of both sockets may be mounted elsewhere than where bellhop sees it.
std::string counterpart(const std::filesystem::path& asked, const std::filesystem::path& own,
                        const std::filesystem::path& other) {
  const bool are_neighbours = asked.filename() == own.filename() && own.parent_path() == other.parent_path();
  return (are_neighbours ? asked.parent_path() / other.filename() : other).string();
}

Result<std::string> admin_socket_at(const std::string& socket, uint64_t within_ms) {
  if (std::filesystem::path(socket).filename() == admin_socket_name) return socket;
  auto paths = ask_paths(socket, within_ms);
  if (!paths) return Error{paths.error()};
  Paths& said = paths.value();
  if (said["asked"] != "socket") return socket;
  if (said["admin_socket"].empty())
    return Error{"the bellhop at " + socket + " has no admin socket: set admin.socket"};
  return counterpart(socket, said["socket"], said["admin_socket"]);
}

Result<std::string> client_socket_at(const std::string& socket) {
  // Only its owner may open an admin socket, so the usual client socket needs no question.
  struct stat status{};
  if (::stat(socket.c_str(), &status) != 0 || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0) return socket;
  auto paths = ask_paths(socket, paths_ms_max);
  if (!paths || paths.value()["asked"] != "admin_socket") return socket;
  Paths& said = paths.value();
  if (said["socket"].empty())
    return Error{"the bellhop at " + socket +
                 " has no Unix socket for clients: add `unix: PATH` to `listen`"};
  return counterpart(socket, said["admin_socket"], said["socket"]);
}

FoundConfig found(Result<config::Source> source) {
  if (!source) return Error{source.error()};
  return std::optional(std::move(source.value()));
}

FoundConfig config_in_environment(const Settings& settings) {
  if (std::string yaml = variable_value("BELLHOP_CONFIG_YAML"); !yaml.empty())
    return found(config::Source("BELLHOP_CONFIG_YAML", std::move(yaml)));
  if (settings.broker.value().empty()) return std::optional<config::Source>();
  return found(source_of(settings));
}

FoundConfig config_of_running(const std::string& socket) {
  const auto admin = admin_socket_at(socket, paths_ms_max);
  if (!admin) return Error{admin.error()};
  auto paths = ask_paths(admin.value(), paths_ms_max);
  if (!paths) return Error{paths.error()};
  Paths& said = paths.value();
  if (!said["config"].empty()) return found(config::Source(said["config"]));
  // It repeats its flags, which any user can see. Its variables may hold secrets, and stay its own.
  Settings settings;
  settings.broker.flag = said["broker"];
  settings.store.flag = said["store"];
  if (!settings.store.flag.empty() && !settings.store.flag.contains("://"))
    settings.store.flag = (std::filesystem::path(said["directory"]) / settings.store.flag).string();
  settings.listen.flag = said["socket"];
  const bool has_flags = !settings.broker.flag.empty() || !settings.store.flag.empty();
  FoundConfig source = has_flags ? found(source_of(settings)) : config_in_environment(settings);
  if (source && source.value()) return source;
  return Error{"the bellhop at " + socket +
               " is configured by its environment: set the same BELLHOP_BROKER and BELLHOP_STORE, or "
               "BELLHOP_CONFIG_YAML, for this command"};
}

Result<std::string> socket_in_config(const Location& location, std::string config::Sockets::* which,
                                     const char* default_name, const char* advice) {
  const std::string fallback = default_socket_to_ask(default_name);
  const FoundConfig source = find_config(location);
  if (!source || !source.value() || source.value()->is_generated()) {
    const std::string listen = location.settings.listen.value();
    if (listen.empty() || is_tcp_address(listen)) return fallback;
    if (which == &config::Sockets::client) return listen;
    return (std::filesystem::path(listen).parent_path() / default_name).string();
  }
  const auto sockets = config::sockets_in(*source.value());
  const std::string socket = sockets ? sockets.value().*which : "";
  // Nobody asked for the system's file: this user may not read it, or bellhop may run without it.
  const bool is_chosen = !location.config.empty() || !variable_value("BELLHOP_CONFIG").empty();
  if (!is_chosen && !source.value()->text &&
      (socket.empty() || (!is_present(socket) && is_present(fallback))))
    return fallback;
  if (!sockets) return Error{sockets.error()};
  if (socket.empty()) return Error{source.value()->name + advice};
  return socket;
}

FoundConfig first_config(const Location& location) {
  const Settings& settings = location.settings;
  if (!settings.broker.flag.empty() || !settings.store.flag.empty()) return found(source_of(settings));
  if (!location.config.empty()) return found(config::Source(location.config));
  if (!location.socket.empty()) return config_of_running(location.socket);
  if (std::string file = variable_value("BELLHOP_CONFIG"); !file.empty())
    return found(config::Source(std::move(file)));
  // One that cannot be looked at may be there all the same, and the error will say so.
  if (is_present(system_config_file) || errno == EACCES) return found(config::Source(system_config_file));
  return config_in_environment(settings);
}

}  // namespace

FoundConfig find_config(const Location& location) {
  const Settings& settings = location.settings;
  if (!location.config.empty() && !(settings.broker.flag.empty() && settings.store.flag.empty()))
    return Error{"--config excludes --broker and --store, which run without a file"};
  FoundConfig source = first_config(location);
  if (source && source.value() && !source.value()->is_generated() && !settings.listen.flag.empty())
    return Error{"--listen counts only without a file, and " + source.value()->name +
                 " is used: set `listen` there, or add --broker"};
  return source;
}

FoundConfig find_config_or_ask(const Location& location) {
  FoundConfig source = find_config(location);
  if (!source || source.value()) return source;
  const std::string socket = default_socket_to_ask(admin_socket_name);
  return try_to_connect(socket) == 0 ? config_of_running(socket) : source;
}

Result<std::string> find_admin_socket(const Location& location, uint64_t within_ms) {
  if (!location.socket.empty()) return admin_socket_at(location.socket, within_ms);
  return socket_in_config(location, &config::Sockets::admin, admin_socket_name,
                          " gives bellhop no admin socket: set admin.socket");
}

Result<std::string> find_client_socket(const Location& location) {
  if (!location.socket.empty()) return client_socket_at(location.socket);
  return socket_in_config(location, &config::Sockets::client, client_socket_name,
                          " gives bellhop no Unix socket for clients: add `unix: PATH` to `listen`");
}

}  // namespace bellhop
