#include "test/bench/client/bare_proxy.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>

#include "test/bench/client/connection.h"
#include "test/bench/client/fail.h"

namespace bellhop::bench {

Frames frames_of(int descriptor) {
  return {fdopen(dup(descriptor), "r"), std::fclose};
}

std::optional<size_t> append_next_frame(FILE* from, std::vector<uint8_t>& out) {
  std::array<uint8_t, frame_head_bytes> head{};
  if (std::fread(head.data(), head.size(), 1, from) != 1) return std::nullopt;
  const size_t at = out.size(), rest_bytes = size_t{Reader(std::span(head).subspan(3)).u32()} + 1;
  Writer(out).raw(head);
  out.resize(out.size() + rest_bytes);
  if (std::fread(&out[at + head.size()], rest_bytes, 1, from) != 1) fail("a frame broke off");
  return at;
}

void pass_on(int from, int to) {
  std::vector<uint8_t> bytes(65536);
  for (ssize_t count = 0; (count = read(from, bytes.data(), bytes.size())) > 0;) {
    if (write(to, bytes.data(), static_cast<size_t>(count)) != count) fail_errno("write");
  }
  shutdown(to, SHUT_RDWR);
}

void serve_clients(const Options& options, const std::function<void(int client, int broker)>& serve) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  options.endpoints.at(1).copy(address.sun_path, sizeof address.sun_path - 1, std::size("unix:") - 1);
  const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 || listen(listener, 8) != 0)
    fail_errno("listen at " + options.endpoints[1]);
  for (int client = 0; (client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC)) >= 0; close(client)) {
    const int buffer_bytes = 208 * 1024;  // as bellhop's
    setsockopt(client, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    const int broker = connect_to(options.endpoints[0]);
    fcntl(broker, F_SETFL, 0);
    serve(client, broker);
    close(broker);
  }
}

}  // namespace bellhop::bench
