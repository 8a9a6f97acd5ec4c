// The hosts that requests reach without a proxy, whatever http_proxy, https_proxy and all_proxy say. A proxy
// would reach its own loopback or metadata service, and could read the tokens, which travel there in the
// clear.
#pragma once

#include <string>
#include <string_view>

namespace bellhop {

// Whether the URL names loopback, a link-local address, or another address of a cloud's metadata service.
// Resolves no name.
bool has_direct_host(std::string_view url);

// The environment's proxy for the URL, without its login: "proxy:3128 (https_proxy)". Empty if there is none.
// It does not read no_proxy.
std::string shown_proxy_for(std::string_view url);

}  // namespace bellhop
