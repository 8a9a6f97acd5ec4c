// Reads the flat JSON with which the services that give credentials answer.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "daemon/claims/remote/answer.h"

namespace bellhop {

using JsonTexts = std::map<std::string, std::string>;

// An object's strings and numbers, under their names in lower case (services write both "Code" and "code").
// Empty for anything but a JSON object.
JsonTexts json_texts(std::string_view json);

// The error's code and description among them, printable. Other members may be secrets.
std::string json_error(const JsonTexts& texts);

// The reason of a refusal that is plain text, as GKE's metadata server and the agent of EKS Pod Identity
// write it, printable. Empty for a page, for JSON, and for a status below 400, whose body may be credentials.
std::string plain_reason(const RemoteAnswer& answer);

// Says to a person what an answer means that is no success.
std::string json_words(const RemoteAnswer& answer);

}  // namespace bellhop
