#include "daemon/problems/problem_text.h"

#include <fmt/format.h>

#include <cctype>
#include <nlohmann/json.hpp>

#include "daemon/base/printable.h"

namespace bellhop {

std::string problems_text(const nlohmann::ordered_json& problems) {
  std::string out;
  const auto add_line = [&out](const std::string& label, const std::string& text) {
    out += fmt::format("{:<13} {}\n", printable_line(label), printable_line(text));
  };
  for (const auto& problem : problems) {
    auto label = problem.at("kind").get<std::string>();
    for (char& each : label) each = static_cast<char>(std::toupper(static_cast<unsigned char>(each)));
    const auto command = problem.at("command").get<std::string>();
    add_line(label,
             problem.at("text").get<std::string>() + (command.empty() ? "" : "; next: `" + command + "`"));
    for (const auto& detail : problem.at("details")) add_line("", detail.get<std::string>());
  }
  return out;
}

}  // namespace bellhop
