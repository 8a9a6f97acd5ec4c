// The name of a lane in the spool's table `log` (docs/wire-format.md, "Spool"). A virtual host has one lane
// for its spooling routes, and *side lanes*:
//
//   <virtual host>                      the spooling routes' lane
//   01 <route> 01 <virtual host>        a route's upload queue
//   01 02 "guests" 01 <virtual host>    the guests' lane
//
// No route's name has a control character.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace bellhop {

struct LaneName {
  enum class Kind : uint8_t { routes, uploads, guests };
  static constexpr char mark = '\x01';
  static constexpr std::string_view guests_word = "\x02guests";

  Kind kind;
  std::string vhost;
  std::string route = {};  // of an upload queue

  static LaneName of(std::string_view text) {
    const size_t end = text.starts_with(mark) ? text.find(mark, 1) : std::string_view::npos;
    if (end == std::string_view::npos) return {Kind::routes, std::string(text)};
    const std::string its_vhost(text.substr(end + 1)), word(text.substr(1, end - 1));
    return word == guests_word ? LaneName{Kind::guests, its_vhost} : LaneName{Kind::uploads, its_vhost, word};
  }
  std::string text() const {
    if (kind == Kind::routes) return vhost;
    return mark + (kind == Kind::guests ? std::string(guests_word) : route) + mark + vhost;
  }
};

}  // namespace bellhop
