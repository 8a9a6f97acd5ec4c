#include "daemon/base/text_table.h"

#include <algorithm>

namespace bellhop {

namespace {

size_t width_of(const std::string& utf8) {
  return static_cast<size_t>(std::ranges::count_if(utf8, [](char c) { return (c & 0xC0) != 0x80; }));
}

}  // namespace

// A last cell that stands left may be a sentence, and runs on.
void Columns::make_room(const TableRow& row) {
  widths_.resize(std::max(widths_.size(), row.size()));
  for (size_t i = 0; i + (align_ == Align::left ? 1 : 0) < row.size(); ++i)
    widths_[i] = std::max(widths_[i], width_of(row[i]));
}

std::string Columns::line(const TableRow& row) {
  make_room(row);
  std::string text;
  for (size_t i = 0; i < row.size(); ++i) {
    const std::string padding(widths_[i] - std::min(widths_[i], width_of(row[i])), ' ');
    text += (i == 0 || align_ == Align::left ? row[i] + padding : padding + row[i]) + "  ";
  }
  text.erase(text.find_last_not_of(' ') + 1);
  return text + '\n';
}

std::string text_table(const std::vector<TableRow>& rows, Columns::Align align) {
  Columns columns(align);
  for (const TableRow& row : rows) columns.make_room(row);
  std::string text;
  for (const TableRow& row : rows) text += "  " + columns.line(row);
  return text;
}

}  // namespace bellhop
