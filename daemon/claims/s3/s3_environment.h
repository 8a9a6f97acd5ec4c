// Reads what the environment says about S3, as AWS's own tools do: variables, the shared files' places, the
// region, the endpoint, the file of authorities.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "config/config.h"
#include "daemon/claims/remote/environment.h"
#include "proto/result.h"

namespace bellhop {

// AWS_PROFILE, else "default".
std::string aws_profile(const Environment& environment);
// AWS_SHARED_CREDENTIALS_FILE, else ~/.aws/credentials; empty: there is no HOME either.
std::string credentials_file(const Environment& environment);
// AWS_CONFIG_FILE, else ~/.aws/config; empty likewise.
std::string aws_config_file(const Environment& environment);
// The section of the config file's text that holds a profile.
std::string config_section(std::string_view text, const std::string& profile);

bool has_ini_section(std::string_view text, std::string_view section);
// A key's value in a section of an INI file, as AWS's tools write it; nothing when it is not there.
std::optional<std::string> ini_value(std::string_view text, std::string_view section, std::string_view key);

// The first that is set: the configuration's, AWS_REGION, AWS_DEFAULT_REGION, the shared files', us-east-1.
std::string find_s3_region(const config::S3Store& store, const Environment& environment);
// The variable that names a service's endpoint: `own` if it is set, else AWS_ENDPOINT_URL. Null: neither is
// set, or AWS_IGNORE_CONFIGURED_ENDPOINT_URLS is true.
const char* endpoint_variable(const Environment& environment, const char* own);
// The store, with the environment's endpoint if it has none of its own. Error: the variable holds no
// endpoint.
Result<config::S3Store> with_endpoint_of(const Environment& environment, config::S3Store store);
// AWS_CA_BUNDLE, else find_ca_bundle().
std::string find_s3_ca_bundle(const Environment& environment);
// The profile's ca_bundle, which is trusted as well. Empty: it has none, or AWS_CA_BUNDLE overrides it.
std::string find_profile_ca_bundle(const Environment& environment);

}  // namespace bellhop
