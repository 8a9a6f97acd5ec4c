// Percent-encoding (RFC 3986 section 2.1): in URLs, and for texts in HTTP headers (proto/http_message.h).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "proto/result.h"

namespace bellhop::proto {

// Whether a URL may hold the character without an escape.
bool is_unreserved(char c);
// The byte that the % at `at` stands for; negative if no two hex digits follow it.
int percent_escape_at(std::string_view text, size_t at);
// Decodes once: %2F is a slash, %252F is the text %2F, a + stays a +. An error: a % without two hex digits.
Result<std::string> percent_decoded(std::string_view text);
// Leaves letters, digits and -._~ as they are: fit for one segment of a path and for a query.
std::string percent_encoded(std::string_view text);
// Fit for an HTTP header and easy to read: only what is not printable ASCII, a % and outer blanks are
// encoded.
std::string header_encoded(std::string_view text);
// Whether an HTTP header can hold the text as it is: printable ASCII without outer blanks.
bool is_plain_header(std::string_view text);

// The decoded segments of a path without its query: /v1/exchanges/a%2Fb/ has v1, exchanges, a/b and an empty
// one. Errors: it does not begin with a slash, a wrong %, a segment that is no UTF-8 or longer than 255 bytes
// (no AMQP name is).
Result<std::vector<std::string>> path_segments(std::string_view path);

}  // namespace bellhop::proto
