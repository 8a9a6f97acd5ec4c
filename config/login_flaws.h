// Finds what a file, a shell or an editor has probably added to a user name or password. bellhop sends a
// login as it is, because the broker may have it in just that form.
#pragma once

#include <string>
#include <string_view>

#include "config/config.h"

namespace bellhop::config {

// Such as "the password ends in a line break". It shows nothing else of either text. Empty: both look
// ordinary.
std::string login_flaws(std::string_view user, std::string_view password);

// The same for bellhop's own login at `url`, as the ending of a refusal: " (the password ...)".
std::string refused_login_hint(const Broker& broker, const BrokerUrl& url);

}  // namespace bellhop::config
