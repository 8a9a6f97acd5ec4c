// What the two bare proxies share: offload.cpp for a publisher, and restore.cpp for a consumer.
#pragma once

#include <cstdint>
#include <cstdio>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "test/bench/client/options.h"

namespace bellhop::bench {

inline constexpr size_t frame_head_bytes = 7, claim_mark_bytes = 3;

using Frames = std::unique_ptr<FILE, int (*)(FILE*)>;

// A buffered reader with its own copy of the descriptor.
Frames frames_of(int descriptor);
// Returns the frame's offset, or nothing at the end.
std::optional<size_t> append_next_frame(FILE* from, std::vector<uint8_t>& out);
// Copies bytes until `from` ends, and then shuts `to` down.
void pass_on(int from, int to);
// Listens at the second endpoint. Calls `serve` for one client after the other, with a new connection to the
// first endpoint. Both sockets block, and are closed afterwards.
void serve_clients(const Options& options, const std::function<void(int client, int broker)>& serve);

}  // namespace bellhop::bench
