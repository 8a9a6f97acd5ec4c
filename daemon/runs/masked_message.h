// Replaces with # whatever differs between two failures of one cause, and keeps what tells causes apart
// (docs/reference/failures.md, "Groups"). A group's id depends on these rules. Pure.
#pragma once

#include <string>
#include <string_view>

namespace bellhop {

// `type` is the exception's, or empty. The result is UTF-8. Unclosed quotes take quadratic time, so the
// caller bounds the message.
std::string masked_message(std::string_view message, std::string_view type);
// Masks only numbers and ids: "timeout after 30 s calling bank-7" becomes "timeout after # s calling bank-#".
std::string masked_numbers(std::string_view text);

}  // namespace bellhop
