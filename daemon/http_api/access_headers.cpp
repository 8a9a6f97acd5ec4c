#include "daemon/http_api/access_headers.h"

#include <arpa/inet.h>
#include <openssl/evp.h>

#include "proto/text.h"

namespace bellhop {

std::string basic_login(std::string_view authorization) {
  if (!equals_ignoring_case(authorization.substr(0, 6), "Basic ")) return {};
  const std::string_view text = authorization.substr(6);
  if (text.empty() || text.size() % 4 != 0) return {};
  std::string out(text.size() / 4 * 3, '\0');
  const int count =
      EVP_DecodeBlock(reinterpret_cast<unsigned char*>(out.data()),
                      reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size()));
  if (count < 3) return {};
  const size_t padding = text.ends_with("==") ? 2 : text.ends_with("=") ? 1 : 0;
  out.resize(static_cast<size_t>(count) - padding);
  return out;
}

bool is_own_host(std::string_view host, std::string_view own) {
  if (host.starts_with('[')) return host.find(']') != std::string_view::npos;  // no name can look so
  const std::string name(host.substr(0, host.find(':')));
  if (name.empty()) return false;
  in_addr ip{};
  return ::inet_pton(AF_INET, name.c_str(), &ip) == 1 || name.find('.') == std::string::npos ||
         equals_ignoring_case(name, own);
}

}  // namespace bellhop
