// Signs S3 requests (Signature Version 4). libcurl's own signer is not used, because the library is the
// host's and its versions differ: 7.88 misorders a header whose name begins with another's
// (x-amz-server-side-encryption-aws-kms-key-id), and 8.14 refuses to sign with CURLOPT_PATH_AS_IS.
#pragma once

#include <string>
#include <vector>

#include "daemon/claims/remote/transfer.h"
#include "daemon/claims/s3/s3_credentials.h"

namespace bellhop {

struct S3Signing {
  std::string method, url;  // path escaped, query in order
  std::vector<std::string>
      headers;                 // "name: value", names in lower case; all are signed, and host and x-amz-date
  std::string payload_sha256;  // or UNSIGNED-PAYLOAD
  std::string time;            // 20261130T120000Z
  std::string region;
};

// Returns the headers to add: host, x-amz-date, authorization.
std::vector<std::string> sign_s3(const S3Credentials& credentials, S3Signing signing);

class S3Signer : public Signer {
 public:
  S3Signer(S3Credentials credentials, std::string region)
      : credentials_(std::move(credentials)), region_(std::move(region)) {}
  const S3Credentials& credentials() const { return credentials_; }
  std::vector<std::string> sign(const RemoteRequest& request) const override;

 private:
  const S3Credentials credentials_;
  const std::string region_;
};

}  // namespace bellhop
