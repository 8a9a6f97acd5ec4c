// The least that restoring claims takes: a proxy for one consumer at a time, with blocking calls and no
// rules. Like bellhop it hashes the whole payload before it sends the first byte. It sends a payload of up to
// 1 MiB from memory, and a larger one with sendfile.
//
//   broker ─► read and hash ─► --window parcels ─► send ─► client ─► pass on ─► broker     (three threads)

#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <semaphore>
#include <thread>

#include "daemon/claims/payload_hash.h"
#include "test/bench/client/bare_proxy.h"
#include "test/bench/client/fail.h"
#include "test/bench/client/modes.h"
#include "test/bench/client/wire.h"

namespace bellhop::bench {
namespace {

constexpr size_t body_frame_bytes = 128 * 1024 - 8, hashed_piece_bytes = 256 * 1024, kept_bytes_max = 1 << 20;

// What goes to the client next. Without frames: the connection has ended.
struct Parcel {
  std::vector<uint8_t> frames;  // up to the content header
  int file = -1;
  size_t size_bytes = 0;
  // On AMD's Zen 3, reads are four times slower at the place where the allocator begins so large a buffer.
  std::vector<uint8_t> room = std::vector<uint8_t>(kept_bytes_max + 64);
  std::span<uint8_t> payload = std::span(room).last(kept_bytes_max);
};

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

}  // namespace

void restore(const Options& options) {
  std::vector<Parcel> parcels(options.window);
  serve_clients(options, [&](int client, int broker) {
    const std::jthread acknowledging(pass_on, client, broker);
    relay_deliveries(frames_of(broker).get(), client, options.directory, parcels);
  });
}

}  // namespace bellhop::bench
