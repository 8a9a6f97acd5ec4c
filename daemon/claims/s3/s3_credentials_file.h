// Credentials of a profile (AWS_PROFILE, else default) from the shared files of AWS's tools: the credentials
// file, then the config file. Whoever rotates them writes a file anew, so bellhop looks at their identities
// and times, at most once a second.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <tuple>

#include "daemon/claims/s3/s3_credentials.h"
#include "daemon/claims/s3/s3_environment.h"

namespace bellhop {

class S3CredentialsFile {
 public:
  explicit S3CredentialsFile(const Environment& environment)
      : credentials_{credentials_file(environment), {}},
        config_{aws_config_file(environment), {}},
        profile_(aws_profile(environment)),
        is_named_(!variable(environment, "AWS_PROFILE").empty()) {}

  // Errors: no HOME, no file, no such profile, a profile without keys, one that bellhop cannot use.
  Result<S3Credentials> read();
  // After a read() that failed: the profile stands for an identity, so another place's keys would be wrong.
  bool forbids_others() const { return forbids_others_; }
  // Whether a file has changed since the last read().
  bool has_changed(uint64_t now_ms);

 private:
  using Look = std::tuple<dev_t, ino_t, off_t, time_t, long>;  // the file, its size, and its time in s and ns
  struct File {
    std::string path;
    std::optional<Look> seen;

    std::optional<Look> look() const;  // nothing: it is no regular file
    Result<std::string> read();        // empty: it is not there
  };
  Error unusable(const std::string& why);

  File credentials_, config_;
  const std::string profile_;
  const bool is_named_;
  bool forbids_others_ = false;
  uint64_t looked_at_ms_ = 0;
};

}  // namespace bellhop
