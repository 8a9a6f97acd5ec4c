// The least that restoring claims takes: a proxy for one consumer at a time, with blocking calls and no
// rules. Like bellhop it hashes the whole payload before it sends the first byte. It sends a payload of up to
// 1 MiB from memory, and a larger one with sendfile.
//
//   broker ─► read and hash ─► --window parcels ─► send ─► client ─► pass on ─► broker     (three threads)

#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <memory>
#include <optional>
#include <semaphore>
#include <thread>

#include "daemon/claims/payload_hash.h"
#include "test/bench/client/connection.h"
#include "test/bench/client/fail.h"
#include "test/bench/client/modes.h"

namespace bellhop::bench {
namespace {

constexpr size_t body_frame_bytes = 128 * 1024 - 8, hashed_piece_bytes = 256 * 1024, kept_bytes_max = 1 << 20;
constexpr size_t frame_head_bytes = 7, claim_mark_bytes = 3;

// What goes to the client next. Without frames: the connection has ended.
struct Parcel {
  std::vector<uint8_t> frames;  // up to the content header
  int file = -1;
  size_t size_bytes = 0;
  std::vector<uint8_t> payload = std::vector<uint8_t>(kept_bytes_max);
};

// Returns the frame's offset, or nothing at the end.
std::optional<size_t> append_next_frame(FILE* broker, std::vector<uint8_t>& out) {
  std::array<uint8_t, frame_head_bytes> head{};
  if (std::fread(head.data(), head.size(), 1, broker) != 1) return std::nullopt;
  const size_t at = out.size(), rest_bytes = size_t{Reader(std::span(head).subspan(3)).u32()} + 1;
  Writer(out).raw(head);
  out.resize(out.size() + rest_bytes);
  if (std::fread(&out[at + head.size()], rest_bytes, 1, broker) != 1) fail("a frame broke off");
  return at;
}

void verify_payload(const std::string& path, Parcel& parcel) {
  parcel.file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  struct stat status{};
  if (fstat(parcel.file, &status) != 0) fail_errno("open " + path);
  parcel.size_bytes = static_cast<size_t>(status.st_size);
  PayloadHash hash;
  for (size_t at = 0; at < parcel.size_bytes; at += hashed_piece_bytes) {
    const size_t count = std::min(hashed_piece_bytes, parcel.size_bytes - at);
    uint8_t* const into = &parcel.payload[parcel.size_bytes <= kept_bytes_max ? at : 0];
    if (read(parcel.file, into, count) != static_cast<ssize_t>(count)) fail_errno("read " + path);
    hash.update({into, count});
  }
  if (!as_text(parcel.frames).contains(hash.hex())) fail(path + " has another checksum");
}

void fill_parcel(FILE* broker, const std::string& directory, Parcel& parcel) {
  parcel.frames.clear();
  parcel.size_bytes = 0;
  if (!append_next_frame(broker, parcel.frames)) return;
  if (Reader(std::span(parcel.frames).subspan(frame_head_bytes)).u32() != kBasicDeliver) return;
  const auto header = append_next_frame(broker, parcel.frames);
  const auto body = append_next_frame(broker, parcel.frames);
  if (!header || !body) fail("a delivery broke off");
  const std::string key(as_text(parcel.frames).substr(*body + frame_head_bytes + claim_mark_bytes));
  parcel.frames.resize(*body);
  verify_payload(directory + "/" + key.substr(0, key.size() - 1), parcel);
  put_u64(&parcel.frames[*header + frame_head_bytes + 4], parcel.size_bytes);
}

void send_parcel(int client, Parcel& parcel) {
  std::vector<iovec> pieces{{parcel.frames.data(), parcel.frames.size()}};
  const auto flush = [client, &pieces] {
    if (writev(client, pieces.data(), static_cast<int>(pieces.size())) < 0) fail_errno("writev");
    pieces.clear();
  };
  std::vector<uint8_t> heads;
  heads.reserve((parcel.size_bytes / body_frame_bytes + 1) * frame_head_bytes);
  uint8_t frame_end = 0xCE;
  for (size_t at = 0; at < parcel.size_bytes; at += body_frame_bytes) {
    const size_t count = std::min(body_frame_bytes, parcel.size_bytes - at);
    Writer(heads).u8(kBody).u16(1).u32(static_cast<uint32_t>(count));
    pieces.push_back({&heads[heads.size() - frame_head_bytes], frame_head_bytes});
    if (parcel.size_bytes <= kept_bytes_max) {
      pieces.push_back({&parcel.payload[at], count});
    } else {
      flush();
      auto offset = static_cast<off_t>(at);
      if (sendfile(client, parcel.file, &offset, count) != static_cast<ssize_t>(count))
        fail_errno("sendfile");
    }
    pieces.push_back({&frame_end, 1});
  }
  flush();
  if (parcel.size_bytes != 0) close(parcel.file);
}

void relay_deliveries(FILE* broker, int client, const std::string& directory, std::vector<Parcel>& parcels) {
  std::counting_semaphore<> empty(static_cast<ptrdiff_t>(parcels.size())), full(0);
  const std::jthread sending([&] {
    for (size_t i = 0;; i = (i + 1) % parcels.size()) {
      full.acquire();
      if (parcels[i].frames.empty()) return;
      send_parcel(client, parcels[i]);
      empty.release();
    }
  });
  for (size_t i = 0;; i = (i + 1) % parcels.size()) {
    empty.acquire();
    fill_parcel(broker, directory, parcels[i]);
    const bool has_ended = parcels[i].frames.empty();
    full.release();
    if (has_ended) return;
  }
}

void relay_client(int client, int broker) {
  std::vector<uint8_t> bytes(65536);
  for (ssize_t count = 0; (count = read(client, bytes.data(), bytes.size())) > 0;) {
    if (write(broker, bytes.data(), static_cast<size_t>(count)) != count) fail_errno("write");
  }
  shutdown(broker, SHUT_RDWR);
}

}  // namespace

void restore(const Options& options) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  options.endpoints.at(1).copy(address.sun_path, sizeof address.sun_path - 1, std::size("unix:") - 1);
  const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 || listen(listener, 8) != 0)
    fail_errno("listen at " + options.endpoints[1]);
  std::vector<Parcel> parcels(options.window);
  for (int client = 0; (client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC)) >= 0; close(client)) {
    const int buffer_bytes = 208 * 1024;  // as bellhop's
    setsockopt(client, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    const int broker = connect_to(options.endpoints[0]);
    fcntl(broker, F_SETFL, 0);
    const std::unique_ptr<FILE, int (*)(FILE*)> frames(fdopen(broker, "r"), std::fclose);
    const std::jthread acknowledging(relay_client, client, broker);
    relay_deliveries(frames.get(), client, options.directory, parcels);
  }
}

}  // namespace bellhop::bench
