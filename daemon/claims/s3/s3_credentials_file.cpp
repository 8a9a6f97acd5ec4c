#include "daemon/claims/s3/s3_credentials_file.h"

#include <sys/stat.h>

#include "config/problems.h"
#include "config/read_file.h"

namespace bellhop {

namespace {

constexpr size_t file_bytes_max = 1 << 20;
constexpr uint64_t look_interval_ms = 1000;

// The keys by which a profile gets credentials in a way that bellhop does not have.
constexpr const char* unsupported_keys[] = {"credential_process", "sso_session", "sso_start_url",
                                            "web_identity_token_file", "login_session"};

}  // namespace

std::optional<S3CredentialsFile::Look> S3CredentialsFile::File::look() const {
  struct stat found{};
  if (stat(path.c_str(), &found) != 0 || !S_ISREG(found.st_mode)) return {};
  return Look{found.st_dev, found.st_ino, found.st_size, found.st_mtim.tv_sec, found.st_mtim.tv_nsec};
}

Result<std::string> S3CredentialsFile::File::read() {
  seen = look();
  if (!seen) return std::string();
  Result<std::string> text = config::read_file(path, file_bytes_max);
  if (!text) return Error{"the shared file " + path + " " + text.error()};
  return text;
}

Error S3CredentialsFile::unusable(const std::string& why) {
  forbids_others_ = true;
  return {"AWS profile " + config::quoted(profile_) + (is_named_ ? " (AWS_PROFILE) " : " ") + why};
}

Result<S3Credentials> S3CredentialsFile::read() {
  forbids_others_ = false;
  const Result<std::string> in_credentials = credentials_.read(), in_config = config_.read();
  const std::string_view credentials = in_credentials ? in_credentials.value() : std::string_view();
  const std::string_view settings = in_config ? in_config.value() : std::string_view();
  const std::string section = config_section(settings, profile_);
  const auto has = [this, credentials, settings, &section](const char* key) {
    return ini_value(credentials, profile_, key) || ini_value(settings, section, key);
  };
  const auto unsupported = [this](const char* key) {
    return unusable(std::string("has ") + key +
                    ", which bellhop does not support, allowed: aws_access_key_id and aws_secret_access_key");
  };
  // Keys beside it are only those with which the role is assumed.
  if (has("role_arn")) return unsupported("role_arn");
  for (const auto& [text, name] : {std::pair(credentials, profile_), std::pair(settings, section)}) {
    S3Credentials found{ini_value(text, name, "aws_access_key_id").value_or(""),
                        ini_value(text, name, "aws_secret_access_key").value_or(""),
                        ini_value(text, name, "aws_session_token").value_or("")};
    if (!found.access_key.empty() && !found.secret_key.empty()) return found;
  }
  for (const char* key : unsupported_keys) {
    if (has(key)) return unsupported(key);
  }
  if (has("aws_access_key_id") || has("aws_secret_access_key"))
    return unusable("has only one of aws_access_key_id and aws_secret_access_key");
  if (!in_credentials || !in_config) {
    const std::string& why = in_credentials ? in_config.error() : in_credentials.error();
    return is_named_ ? unusable("cannot be read: " + why) : Error{why};
  }
  // One that only has settings, such as a region, leaves the keys to the host, as it does for AWS's SDKs.
  if (is_named_ && !has_ini_section(settings, section)) {
    const auto shown = [](const File& file) { return file.path.empty() ? "(no HOME)" : file.path; };
    return unusable("has no keys in the credentials file " + shown(credentials_) +
                    ", and is not in the config file " + shown(config_));
  }
  if (credentials_.path.empty()) return Error{"HOME is not set, so there is no shared credentials file"};
  return Error{"the shared credentials file " + credentials_.path +
               (credentials_.seen ? " has none for profile '" + profile_ + "'" : " is not there")};
}

bool S3CredentialsFile::has_changed(uint64_t now_ms) {
  if (now_ms - looked_at_ms_ < look_interval_ms) return false;
  looked_at_ms_ = now_ms;
  const auto is_new = [](const File& file) {
    const auto found = file.look();
    return found && found != file.seen;
  };
  return is_new(credentials_) || is_new(config_);
}

}  // namespace bellhop
