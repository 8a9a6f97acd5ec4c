#include "daemon/claims/s3/s3_credentials_provider.h"

#include <utility>

#include "daemon/claims/s3/s3_credentials_container.h"
#include "daemon/claims/s3/s3_credentials_instance.h"
#include "daemon/claims/s3/s3_credentials_web_identity.h"
#include "daemon/claims/s3/s3_signature.h"
#include "daemon/log/log_line.h"

namespace bellhop {

Result<std::shared_ptr<S3CredentialsProvider>> S3CredentialsProvider::open(const std::string& store,
                                                                           const config::S3Store& config,
                                                                           const Environment& environment,
                                                                           CurlLoop& loop) {
  std::shared_ptr<S3CredentialsProvider> self(
      new S3CredentialsProvider(store, loop, find_s3_ca_bundle(environment)));
  self->region_ = find_s3_region(config, environment);
  S3Credentials fixed{config.access_key, config.secret_key, config.session_token};
  if (fixed.access_key.empty())
    fixed = {variable(environment, "AWS_ACCESS_KEY_ID"), variable(environment, "AWS_SECRET_ACCESS_KEY"),
             variable(environment, "AWS_SESSION_TOKEN")};
  if (!fixed.access_key.empty() && !fixed.secret_key.empty()) {
    self->fixed_ = std::move(fixed);
    return self;
  }
  auto file = std::make_unique<S3CredentialsFile>(environment);
  const auto in_file = file->read();
  const bool has_profile = !variable(environment, "AWS_PROFILE").empty();
  self->web_identity_ = web_identity_credentials(environment, self->region_, self->requests());
  if (!in_file && file->forbids_others() && (has_profile || !self->web_identity_))
    return Error{"no credentials: " + in_file.error()};
  if (has_profile && (!in_file || self->web_identity_))
    log_warn(
        "the keys do not come from the profile in AWS_PROFILE, but from the role of the pod, container or "
        "instance",
        {{"store", store}, {"profile", aws_profile(environment)}});
  if (self->web_identity_) return self;
  self->file_ = std::move(file);
  const auto url = container_credentials_url(environment);
  if (!url && !in_file) return Error{url.error()};
  self->endpoint_ = url && !url.value().empty()
                        ? container_credentials(url.value(), environment, self->requests())
                        : instance_credentials(environment, self->requests());
  if (!self->endpoint_ && !in_file)
    return Error{
        "no credentials: access_key and secret_key are empty, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY "
        "are not set, nor are AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or a container's endpoint; "
        "AWS_EC2_METADATA_DISABLED is true; and " +
        in_file.error()};
  return self;
}

void S3CredentialsProvider::fetch(Fetched done) {
  const auto found = [this, done = std::move(done)](const Result<S3Credentials>& result) {
    if (!result) return done(Error{result.error()});
    const S3Credentials& keys = result.value();
    done(Credentials{std::make_shared<S3Signer>(keys, region_),
                     keys.access_key + '\n' + keys.secret_key + '\n' + keys.session_token, keys.expires_at});
  };
  if (fixed_) return found(*fixed_);
  if (web_identity_) return web_identity_(found);
  const auto in_file = file_->read();
  are_from_file_ = static_cast<bool>(in_file);
  if (in_file || !endpoint_ || file_->forbids_others()) return found(in_file);
  endpoint_([found, why_not_file = in_file.error()](const Result<S3Credentials>& result) {
    found(result ? result : Error{why_not_file + ", and " + result.error()});
  });
}

}  // namespace bellhop
