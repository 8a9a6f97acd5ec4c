// A client's connection as the door hands it to its session.
#pragma once

#include <memory>
#include <string>

#include "config/config.h"
#include "daemon/os/file_descriptor.h"

namespace bellhop {

class LocalLink;

struct Accepted {
  FileDescriptor fd;                       // non-blocking, close-on-exec
  const config::TcpListen* tcp = nullptr;  // null: a Unix socket
  std::shared_ptr<LocalLink> local;        // not null: a client in this process, which checks access itself
  std::string peer;                        // for logs: `unix uid=1000 gid=1000 pid=42`, `tcp 127.0.0.1:40312`
  size_t tcp_index = 0;                    // of `tcp` in the configuration's `listen`
  std::string received{};  // the first bytes of a protocol header, if they came alone and were read
  bool is_amqp10 = false;
};

}  // namespace bellhop
