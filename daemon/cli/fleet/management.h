// Reads a virtual host from RabbitMQ's management API. It sends only GET requests.
#pragma once

#include "config/config.h"
#include "daemon/cli/fleet/vhost_view.h"
#include "proto/result.h"

namespace bellhop {

struct ManagementAccess {
  std::string url;  // without a login, and without /api
  std::string user, password;
  std::string ca_file;  // empty: the system's
};

// The login is that of `url`, else the file's. An error never shows the URL, which may hold a password.
Result<ManagementAccess> management_access(std::string_view url, const config::Broker& broker);

// Blocks. It is an error if any list is unavailable, or if this user would see only a part of one.
Result<VhostView> read_vhost(const ManagementAccess& access, const std::string& vhost);

}  // namespace bellhop
