// The keys that the stores of all clouds have. Each function reports what is wrong, and keeps the default.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "config/config.h"
#include "config/reader.h"
#include "proto/percent.h"
#include "proto/result.h"

namespace bellhop::config {

using proto::is_unreserved;

// Allows http://host and https://host:port, without user, path or query.
Result<void> check_endpoint(std::string_view endpoint);
// Whether the host of a checked endpoint is an IP address, which has no names below it.
bool is_ip_endpoint(std::string_view endpoint);
// Whether a token may be sent to a URL: it is https, or stays on this host.
bool is_safe_for_tokens(std::string_view url);

void read_endpoint(Section& section, ObjectStore& out);
// The name of a bucket or container, still unchecked. Of SCHEME://name/prefix the prefix goes to `out`.
std::optional<std::string> read_name_or_url(Section& section, const std::string& key, std::string_view scheme,
                                            ObjectStore& out);
void read_bucket(Section& section, std::string_view scheme, std::string& bucket, ObjectStore& out);
void read_prefix(Section& section, ObjectStore& out);
// timeout, retries, probe and retention.
void read_requests_and_retention(Section& section, ObjectStore& out);

}  // namespace bellhop::config
