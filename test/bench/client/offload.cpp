// The least that making claims takes: a proxy for one publisher at a time, with blocking calls and no rules.
// Like bellhop it hashes each body, writes it to a file in blocks of 256 KiB, and publishes the claim only
// when the file and its directory are flushed. All files that gather during a flush share the next one.
//
//   client ─► hash and write ─► waiting ─► flush and send ─► broker ─► pass on ─► client     (three threads)

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>

#include "daemon/claims/payload_hash.h"
#include "daemon/os/fsync_all.h"
#include "test/bench/client/bare_proxy.h"
#include "test/bench/client/fail.h"
#include "test/bench/client/modes.h"
#include "test/bench/client/wire.h"

namespace bellhop::bench {
namespace {

constexpr size_t block_bytes = 256 * 1024, greeting_bytes = 8;
constexpr uint16_t delivery_mode_and_message_id = 1U << 12U | 1U << 7U;

// What goes to the broker next, once its file is flushed.
struct Outgoing {
  std::vector<uint8_t> frames;
  int file = -1;
};

class Offloader {
 public:
  explicit Offloader(const std::string& directory)
      : directory_(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {}

  void serve(int client, int broker) {
    const Frames frames = frames_of(client);
    Outgoing next{.frames = std::vector<uint8_t>(greeting_bytes)};
    if (std::fread(next.frames.data(), greeting_bytes, 1, frames.get()) != 1) return;
    const std::jthread confirming(pass_on, broker, client);
    const std::jthread sending([this, broker](const std::stop_token& stop) { send_all(stop, broker); });
    do {
      {
        const std::scoped_lock lock(mutex_);
        waiting_.push_back(std::exchange(next, {}));
      }
      has_waiting_.notify_one();
    } while (read_next(frames.get(), next));
  }

 private:
  bool read_next(FILE* client, Outgoing& next) {
    if (!append_next_frame(client, next.frames)) return false;
    if (Reader(std::span(next.frames).subspan(frame_head_bytes)).u32() != kBasicPublish) return true;
    std::vector<uint8_t> header, body(claim_mark_bytes);
    if (!append_next_frame(client, header)) fail("a publish broke off");
    const std::string key = "floor-" + std::to_string(files_++);
    next.file = openat(directory_, key.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    const uint64_t size_bytes = Reader(std::span(header).subspan(frame_head_bytes + 4)).u64();
    const std::string checksum = store_body(client, size_bytes, next.file);
    Writer(body).raw(as_bytes(key));
    header.clear();
    Writer(header)
        .u16(60)
        .u16(0)
        .u64(body.size())
        .u16(delivery_mode_and_message_id)
        .u8(2)
        .short_string(checksum);
    append_frame(next.frames, kHeader, 1, header);
    append_frame(next.frames, kBody, 1, body);
    return true;
  }

  // Returns the checksum.
  std::string store_body(FILE* client, uint64_t left_bytes, int file) {
    const auto take = [client](uint8_t* into, size_t count) {
      if (std::fread(into, count, 1, client) != 1) fail("a body broke off");
    };
    PayloadHash hash;
    std::array<uint8_t, frame_head_bytes> head{};
    for (size_t filled = 0; left_bytes != 0; take(head.data(), 1)) {
      take(head.data(), head.size());
      for (size_t in_frame = Reader(std::span(head).subspan(3)).u32(); in_frame != 0;) {
        const size_t count = std::min(in_frame, block_bytes - filled);
        take(&block_[filled], count);
        in_frame -= count;
        left_bytes -= count;
        filled += count;
        if (filled < block_bytes && left_bytes != 0) continue;
        hash.update({block_.data(), filled});
        if (write(file, block_.data(), filled) != static_cast<ssize_t>(filled)) fail_errno("write a file");
        filled = 0;
      }
    }
    return hash.hex();
  }

  void send_all(const std::stop_token& stop, int broker) {
    std::unique_lock lock(mutex_);
    while (has_waiting_.wait(lock, stop, [this] { return !waiting_.empty(); })) {
      std::vector<uint8_t> frames;
      std::vector<int> files;
      for (; !waiting_.empty() && files.size() + 1 < fsyncs_at_once_max; waiting_.pop_front()) {
        Writer(frames).raw(waiting_.front().frames);
        if (waiting_.front().file >= 0) files.push_back(waiting_.front().file);
      }
      lock.unlock();
      if (!files.empty()) flush_and_close(std::move(files));
      if (write(broker, frames.data(), frames.size()) != std::ssize(frames)) fail_errno("write");
      lock.lock();
    }
    shutdown(broker, SHUT_RDWR);
  }

  void flush_and_close(std::vector<int> files) const {
    files.push_back(directory_);
    if (std::ranges::max(fsync_all(files)) != 0) fail("a flush failed");
    files.pop_back();
    for (const int file : files) close(file);
  }

  int directory_;
  uint64_t files_ = 0;
  std::vector<uint8_t> block_ = std::vector<uint8_t>(block_bytes);
  std::mutex mutex_;
  std::condition_variable_any has_waiting_;
  std::deque<Outgoing> waiting_;
};

}  // namespace

void offload(const Options& options) {
  Offloader offloader(options.directory);
  serve_clients(options, [&offloader](int client, int broker) { offloader.serve(client, broker); });
}

}  // namespace bellhop::bench
