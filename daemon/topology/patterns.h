// Regular expressions for the names in a permission (docs/topology.md, "Permissions"). Pure.
#pragma once

#include <set>
#include <string>

#include "daemon/topology/permissions.h"

namespace bellhop {

// One for each name, without anchors. That of a wait queue fits any delay, because old and new sidecars share
// a user while a changed delay rolls out.
std::set<std::string> patterns_of(const Permissions::Names& names);

// One for all names. It is the first of these that leaves room for the service's own names, else the last:
//   1. the list of patterns_of()
//   2. each queue once, between the prefixes and suffixes of bellhop's names for it
//   3. the same, with `P.` and anything after it for each of `whole_pipelines`
std::string permission_pattern(const Permissions::Names& names, const std::set<std::string>& whole_pipelines);

}  // namespace bellhop
