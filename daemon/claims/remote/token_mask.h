// Keeps tokens out of the errors that bellhop shows. A service that refuses a request for credentials or for
// an object, or a gateway in front of that service, may quote the request. Pure.
#pragma once

#include <string>

#include "daemon/claims/remote/transfer.h"

namespace bellhop {

// Replaces with "***" each word that begins like a JWT, a Google access token or an AWS session token.
std::string without_token_words(std::string text);

// Replaces with "***" each secret in the header fields and the form of `request`. A shortened secret is
// replaced too, up to the end of its word, if the text has at least its first twelve characters.
std::string without_tokens(std::string text, const RemoteRequest& request);

}  // namespace bellhop
