#include "daemon/base/text_table.h"

#include "test/support/catch.h"

using bellhop::Columns;

TEST_CASE("numbers stand right, and a letter of two bytes takes one column", "[text_table]") {
  CHECK(bellhop::text_table({{"route", "sent", "lost"}, {"caf\xc3\xa9", "12345", "0"}, {"x"}}) ==
        "  route   sent  lost\n"
        "  caf\xc3\xa9   12345     0\n"
        "  x\n");
}

TEST_CASE("a last cell that stands left widens no column", "[text_table]") {
  CHECK(bellhop::text_table({{"a", "b"}, {"(a gap)"}, {"ccc", ""}}, Columns::Align::left) ==
        "  a    b\n"
        "  (a gap)\n"
        "  ccc\n");
}
