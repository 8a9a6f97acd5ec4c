// Who bellhop is at an S3 service.
#pragma once

#include <ctime>
#include <functional>
#include <optional>
#include <string>

#include "proto/result.h"

namespace bellhop {

struct S3Credentials {
  std::string access_key, secret_key;
  std::string session_token = {};              // empty: none
  std::optional<std::time_t> expires_at = {};  // seconds since 1970; nothing: they do not say
  bool operator==(const S3Credentials&) const = default;
};

using S3CredentialsDone = std::function<void(Result<S3Credentials>)>;
// Fetches credentials from one place; only on the store's thread, one fetch at a time. Calls `done` once, at
// once or later, unless the store ends first. Errors say where bellhop asked and what it was told, and show
// no secret.
using S3CredentialsSource = std::function<void(S3CredentialsDone done)>;

}  // namespace bellhop
