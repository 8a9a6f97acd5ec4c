#include "daemon/cli/spool_access.h"

#include "config/sockets.h"
#include "daemon/app/spool_at_rest.h"
#include "daemon/cli/admin_client.h"

namespace bellhop {

namespace {

constexpr uint64_t spool_answer_ms_max = 600'000;  // one request may change millions of messages

Result<SpoolAnswer> ask(const std::string& socket, const SpoolRequest& request) {
  const auto said = AdminClient(socket).post("/spool", encode(request), spool_answer_ms_max);
  if (!said) return Error{"another process has the spool, and " + said.error()};
  const std::string& body = said.value().body;
  if (said.value().status != 200) return Error{body.substr(0, body.find('\n'))};
  return decode_spool_answer(body);
}

}  // namespace

std::optional<SpoolAccess> reach_running_spool(const config::Source& source) {
  const auto sockets = config::sockets_in(source);
  if (!sockets || sockets.value().admin.empty() || try_to_connect(sockets.value().admin) != 0)
    return std::nullopt;
  return [socket = sockets.value().admin](const SpoolRequest& request) { return ask(socket, request); };
}

Result<SpoolAccess> reach_spool(const config::Config& config) {
  const auto is_in_use = SpoolFolder::is_in_use(config.spool->path);
  if (!is_in_use) return Error{is_in_use.error()};
  if (is_in_use.value()) {
    if (config.admin.socket.empty())
      return Error{"the bellhop that has the spool has no admin socket: stop it, or set admin.socket"};
    return SpoolAccess(
        [socket = config.admin.socket](const SpoolRequest& request) { return ask(socket, request); });
  }
  auto opened = open_spool_at_rest(*config.spool);
  if (!opened) return Error{opened.error()};
  const std::shared_ptr<DiskSpool> spool = std::move(opened.value());
  return SpoolAccess([spool](const SpoolRequest& request) { return answer(*spool, request); });
}

}  // namespace bellhop
