// Where Linux distributions keep their certificate authorities, in the order in which bellhop looks.
#pragma once

#include <array>

namespace bellhop {

inline constexpr std::array system_ca_bundles{
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu
    "/etc/pki/tls/certs/ca-bundle.crt",                   // Red Hat
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora
    "/etc/ssl/ca-bundle.pem",                             // SUSE
    "/etc/ssl/cert.pem",                                  // Alpine
};

}  // namespace bellhop
