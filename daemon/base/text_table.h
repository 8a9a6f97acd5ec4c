// Tables for a terminal.
#pragma once

#include <string>
#include <vector>

namespace bellhop {

using TableRow = std::vector<std::string>;

// Lines whose columns line up. A column only grows, so rows may be printed as they come.
class Columns {
 public:
  // Of all columns but the first, which is a name and stands left.
  enum class Align { left, right };

  explicit Columns(Align align) : align_(align) {}
  void make_room(const TableRow& row);
  // With its newline.
  std::string line(const TableRow& row);

 private:
  Align align_;
  std::vector<size_t> widths_;
};

// Indented lines.
std::string text_table(const std::vector<TableRow>& rows, Columns::Align align = Columns::Align::right);

}  // namespace bellhop
