// WriteBlocks: gathers a file's pieces, without a copy, into one write for each block. The kernel
// then caches the file in pages (folios) of a block's size, which are cheaper to fill, to write back and to
// send. One thread at a time.
#pragma once

#include <sys/uio.h>

#include <functional>
#include <span>
#include <vector>

#include "proto/bytes.h"
#include "proto/result.h"

namespace bellhop {

class WriteBlocks {
 public:
  using Write = std::function<Result<void>(std::span<iovec>)>;

  explicit WriteBlocks(size_t block_bytes) : block_bytes_(block_bytes) {}

  void add(Buffer piece);
  // Writes all whole blocks. The begun one is written too, unless `keeps_rest` and its pieces are not very
  // many. Error: that of `write`.
  Result<void> flush(bool keeps_rest, const Write& write);
  // Both also hold after an error.
  uint64_t written_bytes() const { return written_bytes_; }
  void put_unwritten(Buffer& out) const;

 private:
  Result<void> write_up_to(uint64_t end, const Write& write);

  size_t block_bytes_;
  std::vector<Buffer> pieces_;
  size_t skipped_bytes_ = 0;  // of the first piece: written before
  uint64_t added_bytes_ = 0, written_bytes_ = 0;
};

}  // namespace bellhop
