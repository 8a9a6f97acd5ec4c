// Reads the ids of `bellhop erase`, from its arguments and from a list as people save it.
#pragma once

#include <istream>
#include <string>
#include <vector>

#include "proto/result.h"

namespace bellhop {

// Each id once, in the given order. The word `-` stands for the lines of `in`, which are UTF-8. A line may
// have a byte order mark, blanks and CSV's quotes around its id. An argument is taken as it is. An error
// names the cause, and means wrong usage.
Result<std::vector<std::string>> read_ids(const std::vector<std::string>& words, std::istream& in);

}  // namespace bellhop
