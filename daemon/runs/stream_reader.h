// StreamReader: reads the messages of the stream bellhop.runs. Nothing is taken off it. A stream does not say
// where it ends, and a passive declaration's count lags, so the end is taken from a consumer at offset
// `last`. For a thread that may wait.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "daemon/runs/stream_link.h"
#include "proto/result.h"

namespace bellhop {

struct StreamEnd {
  bool exists = false;
  std::optional<uint64_t> last_offset;  // nothing: it is empty
};

class StreamReader {
 public:
  using Each = std::function<void(uint64_t offset, std::string_view body)>;
  // Called after each message, and several times a second without one. False ends the call with an error.
  using GoesOn = std::function<bool()>;
  static constexpr uint64_t no_end = UINT64_MAX;

  // `link` must outlive it, and is of no use after an error.
  StreamReader(StreamLink& link, GoesOn goes_on) : link_(link), goes_on_(std::move(goes_on)) {}

  Result<StreamEnd> find_end();
  // Up to and with `last_offset`. Precondition: that is no_end, or at most what find_end() has found.
  Result<void> read(StreamStart start, uint64_t last_offset, const Each& each);

 private:
  // False: there is no such stream.
  Result<bool> subscribe(StreamStart start, uint16_t prefetch);
  Result<void> unsubscribe();
  void ask_for_reply();
  Result<std::optional<Incoming>> next();
  Result<std::optional<Incoming>> first_message();

  StreamLink& link_;
  const GoesOn goes_on_;
  uint16_t prefetch_ = 0;
  size_t replies_awaited_ = 0;
  uint64_t silent_ms_ = 0;
};

}  // namespace bellhop
