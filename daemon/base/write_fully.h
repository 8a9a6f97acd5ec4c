// Writes to a file, pipe or terminal, however many calls that takes.
#pragma once

#include <string_view>

#include "proto/result.h"

namespace bellhop {

// Blocking. Error: a call failed, in errno's words.
Result<void> write_fully(int fd, std::string_view bytes);

}  // namespace bellhop
