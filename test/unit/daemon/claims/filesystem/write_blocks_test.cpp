#include "daemon/claims/filesystem/write_blocks.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

// What is written after this piece.
std::string after(WriteBlocks& blocks, std::string_view piece, size_t block_bytes) {
  blocks.add(Buffer(piece.begin(), piece.end()));
  std::string written;
  const auto write = [&](std::span<iovec> parts) -> Result<void> {
    for (const iovec& part : parts) written.append(static_cast<char*>(part.iov_base), part.iov_len);
    return {};
  };
  REQUIRE(blocks.flush(block_bytes, write).ok());
  return written;
}

}  // namespace

TEST_CASE("writes end where blocks end, and the rest follows", "[write_blocks]") {
  WriteBlocks blocks;
  REQUIRE(after(blocks, "abc", 4).empty());
  REQUIRE(after(blocks, "", 4).empty());
  REQUIRE(after(blocks, "defghij", 4) == "abcdefgh");
  REQUIRE(after(blocks, "k", 1) == "ijk");
  REQUIRE(after(blocks, "lm", 4) == "l");
  REQUIRE(after(blocks, "nop", 4) == "mnop");
}

TEST_CASE("tiny pieces do not pile up for a block", "[write_blocks]") {
  WriteBlocks blocks;
  size_t written_bytes = 0;
  for (int i = 0; i < 3000; ++i) written_bytes += after(blocks, "x", 1 << 20).size();
  REQUIRE(written_bytes == 2050);
}
