// Catch2 under one name: version 3 comes as headers and a library, version 2 as one header.
#pragma once

#if __has_include(<catch2/catch_all.hpp>)
#include <catch2/catch_all.hpp>

using Catch::Matchers::ContainsSubstring;
#else
#include <catch2/catch.hpp>

// The matcher for a part of a text, by its name in version 3. There, `Contains` looks for an element of a
// range.
inline auto ContainsSubstring(const std::string& part) {
  return Catch::Contains(part);
}
#endif
