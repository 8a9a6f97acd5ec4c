// The declaration of the stream of run events (docs/wire-format.md, "Run events").
#pragma once

#include <cstdint>
#include <string>
#include "daemon/broker/declarations.h"
#include "proto/run_event.h"

namespace bellhop {

inline Declaration run_stream_declaration(uint64_t keep_ms) {
  // The broker expires whole segments, and its own have 500 MB.
  constexpr int64_t segment_bytes = 20'000'000;
  Declaration stream = queue_named(proto::run_stream);
  stream.arguments = {{"x-queue-type", std::string("stream")},
                      {"x-max-age", std::to_string(keep_ms / 1000) + "s"},
                      {"x-stream-max-segment-size-bytes", segment_bytes}};
  return stream;
}

}  // namespace bellhop
