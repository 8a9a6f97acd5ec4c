// The broker permissions that bellhop needs for a configuration's role (docs/topology.md, "Permissions").
// Pure.
#pragma once

#include <array>
#include <map>
#include <string>

#include "config/config.h"

namespace bellhop {

struct Permissions {
  // Queues and exchanges, each with what needs it, in words that follow "cannot".
  using Names = std::map<std::string, std::string>;
  Names configure, write, read;

  // In the order of `rabbitmqctl set_permissions`.
  std::array<std::pair<const char*, const Names*>, 3> by_kind() const {
    return {{{"configure", &configure}, {"write", &write}, {"read", &read}}};
  }
  bool has_any_on(const std::string& name) const {
    return configure.contains(name) || write.contains(name) || read.contains(name);
  }
};

// Without a role, the service starts every pipeline and serves every queue that the file names.
Permissions permissions_of(const config::Config& config);

}  // namespace bellhop
