// The environment's variables, as the clouds' stores read them. Tests pass their own.
#pragma once

#include <cstdlib>
#include <functional>
#include <string>

namespace bellhop {

// Null for a variable that is not set.
using Environment = std::function<const char*(const char* name)>;

inline const char* from_process(const char* name) {
  return std::getenv(name);
}

// `fallback` for one that is not set, or empty.
inline std::string variable(const Environment& environment, const char* name,
                            std::string_view fallback = {}) {
  const char* const value = environment(name);
  return std::string(value == nullptr || *value == '\0' ? fallback : value);
}

// The file of certificates that verifies https endpoints: CURL_CA_BUNDLE or SSL_CERT_FILE. Empty: the
// system's own.
inline std::string find_ca_bundle(const Environment& environment) {
  return variable(environment, "CURL_CA_BUNDLE", variable(environment, "SSL_CERT_FILE"));
}

}  // namespace bellhop
