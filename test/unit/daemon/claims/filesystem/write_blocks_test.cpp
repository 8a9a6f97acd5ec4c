#include "daemon/claims/filesystem/write_blocks.h"

#include "test/support/catch.h"

using namespace bellhop;

namespace {

// What is written after this piece, with | behind each write.
std::string after(WriteBlocks& blocks, std::string_view piece, bool keeps_rest = true) {
  blocks.add(Buffer(piece.begin(), piece.end()));
  std::string written;
  const auto write = [&](std::span<iovec> parts) -> Result<void> {
    for (const iovec& part : parts) written.append(static_cast<char*>(part.iov_base), part.iov_len);
    written += '|';
    return {};
  };
  REQUIRE(blocks.flush(keeps_rest, write).ok());
  return written;
}

}  // namespace

TEST_CASE("each block is one write, and the rest follows", "[write_blocks]") {
  WriteBlocks blocks(4);
  REQUIRE(after(blocks, "abc").empty());
  REQUIRE(after(blocks, "").empty());
  REQUIRE(after(blocks, "defghij") == "abcd|efgh|");
  REQUIRE(after(blocks, "k", false) == "ijk|");
  REQUIRE(after(blocks, "lm") == "l|");
  REQUIRE(after(blocks, "nopqrstu", false) == "mnop|qrst|u|");
}

TEST_CASE("a write that fails is the last", "[write_blocks]") {
  WriteBlocks blocks(4);
  blocks.add(Buffer(12));
  int writes = 0;
  const auto failed = blocks.flush(true, [&](std::span<iovec>) -> Result<void> {
    ++writes;
    return Error{"disk full"};
  });
  REQUIRE(failed.error() == "disk full");
  REQUIRE(writes == 1);
}

TEST_CASE("tiny pieces do not pile up for a block", "[write_blocks]") {
  WriteBlocks blocks(1 << 20);
  std::string written;
  for (int i = 0; i < 3000; ++i) written += after(blocks, "x");
  REQUIRE(written == std::string(1025, 'x') + '|' + std::string(1025, 'x') + '|');
}
