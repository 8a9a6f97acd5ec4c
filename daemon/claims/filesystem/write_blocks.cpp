#include "daemon/claims/filesystem/write_blocks.h"

#include <algorithm>
#include <vector>

namespace bellhop {

namespace {
constexpr size_t kept_pieces_max = 1024;
}

void WriteBlocks::add(Buffer piece) {
  added_bytes_ += piece.size();
  pieces_.push_back(std::move(piece));
}

Result<void> WriteBlocks::flush(bool keeps_rest, const Write& write) {
  const bool keeps = keeps_rest && pieces_.size() <= kept_pieces_max;
  const uint64_t end = added_bytes_ - (keeps ? added_bytes_ % block_bytes_ : 0);
  while (written_bytes_ < end) {
    const uint64_t block_end = (written_bytes_ / block_bytes_ + 1) * block_bytes_;
    if (auto written = write_up_to(std::min(block_end, end), write); !written) return written;
  }
  return {};
}

Result<void> WriteBlocks::write_up_to(uint64_t end, const Write& write) {
  std::vector<iovec> parts;
  auto piece = pieces_.begin();
  size_t skipped = skipped_bytes_;
  for (uint64_t at = written_bytes_; at < end;) {
    const auto count = static_cast<size_t>(std::min<uint64_t>(piece->size() - skipped, end - at));
    parts.push_back({piece->data() + skipped, count});
    at += count;
    skipped += count;
    if (skipped < piece->size()) break;
    ++piece;
    skipped = 0;
  }
  if (auto written = write(parts); !written) return written;
  pieces_.erase(pieces_.begin(), piece);
  skipped_bytes_ = skipped;
  written_bytes_ = end;
  return {};
}

void WriteBlocks::put_unwritten(Buffer& out) const {
  for (const Buffer& piece : pieces_)
    put(out, Bytes(piece).subspan(&piece == pieces_.data() ? skipped_bytes_ : 0));
}

}  // namespace bellhop
