// WriteBlocks: gathers a file's pieces, without a copy, into writes that end where a block ends. The kernel
// then caches the file in large pages (folios), which are cheaper to fill, to write back, to map and to send.
// One thread at a time.
#pragma once

#include <sys/uio.h>

#include <deque>
#include <functional>
#include <span>

#include "proto/bytes.h"
#include "proto/result.h"

namespace bellhop {

class WriteBlocks {
 public:
  using Write = std::function<Result<void>(std::span<iovec>)>;

  void add(Buffer piece);
  // Writes up to the file's last multiple of `block_bytes`, and keeps the rest: with 1, nothing. Very many
  // small pieces are not kept either. Error: that of `write`.
  Result<void> flush(size_t block_bytes, const Write& write);

 private:
  std::deque<Buffer> pieces_;
  size_t skipped_bytes_ = 0;  // of the first piece: written before
  uint64_t added_bytes_ = 0, written_bytes_ = 0;
};

}  // namespace bellhop
