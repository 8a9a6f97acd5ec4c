#include "daemon/httpio/authorities.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "config/read_file.h"
#include "daemon/log/trouble.h"
#include "daemon/os/system_ca_bundles.h"

namespace bellhop {

namespace {

std::string built_in_path(CURLINFO which) {
  CURL* const easy = curl_easy_init();
  const char* found = nullptr;
  curl_easy_getinfo(easy, which, &found);
  std::string path = found != nullptr ? found : "";
  curl_easy_cleanup(easy);
  return path;
}

// libcurl may have been built for another distribution.
std::string system_bundle() {
  const auto is_readable = [](const char* path) { return ::access(path, R_OK) == 0; };
  const std::string built_in = built_in_path(CURLINFO_CAINFO);
  const auto* const found = std::ranges::find_if(system_ca_bundles, is_readable);
  return is_readable(built_in.c_str()) || found == system_ca_bundles.end() ? built_in : *found;
}

bool has_our_openssl() {
  const std::string ours = fmt::format(" OpenSSL/{} ", OpenSSL_version(OPENSSL_VERSION_STRING));
  return std::string_view(curl_version()).contains(ours);
}

// Such a proxy has authorities of its own, and libcurl's callback does not say whose connection it is.
bool has_tls_proxy() {
  for (const char* name : {"http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"}) {
    const char* const url = std::getenv(name);
    if (url != nullptr && std::string_view(url).starts_with("https:")) return true;
  }
  return false;
}

// In PEM. Empty if the file has none.
std::string first_certificate_in(const std::string& path) {
  const std::shared_ptr<BIO> file(BIO_new_file(path.c_str(), "r"), BIO_free),
      out(BIO_new(BIO_s_mem()), BIO_free);
  const std::shared_ptr<X509> first(
      file ? PEM_read_bio_X509_AUX(file.get(), nullptr, nullptr, nullptr) : nullptr, X509_free);
  ERR_clear_error();
  if (!first || !out || PEM_write_bio_X509(out.get(), first.get()) != 1) return {};
  std::string text(BIO_ctrl_pending(out.get()), '\0');
  BIO_read(out.get(), text.data(), static_cast<int>(text.size()));
  return text;
}

std::string version_of_file(const std::string& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) return {};
  return fmt::format("{} {} {}.{};", status.st_ino, status.st_size, status.st_ctim.tv_sec,
                     status.st_ctim.tv_nsec);
}

}  // namespace

Authorities::Authorities(std::string bundle, std::string extra)
    : bundle_(std::move(bundle)), extra_(std::move(extra)), directory_(built_in_path(CURLINFO_CAPATH)) {
  if (bundle_.empty()) bundle_ = system_bundle();
  can_share_ = !bundle_.empty() && has_our_openssl() && !has_tls_proxy();
}

// A profile that is mounted into a container often names a file of the host.
bool Authorities::has_extra() const {
  if (extra_.empty()) return false;
  if (!first_certificate_in(extra_).empty()) return true;
  tell_trouble("ca_bundle", extra_, "ca_bundle is ignored: it cannot be read as PEM", {{"file", extra_}});
  return false;
}

void Authorities::use_in(CURL* easy) {
  if (can_share_ && placeholder_.empty()) placeholder_ = first_certificate_in(bundle_);
  if (!placeholder_.empty()) {
    curl_easy_setopt(easy, CURLOPT_SSL_CTX_FUNCTION, &Authorities::on_connection);
    curl_easy_setopt(easy, CURLOPT_SSL_CTX_DATA, this);
    // Without any authority of its own, libcurl 8.22 would load its built-in bundle. This one verifies
    // nothing.
    curl_blob blob{placeholder_.data(), placeholder_.size(), CURL_BLOB_NOCOPY};
    curl_easy_setopt(easy, CURLOPT_CAINFO_BLOB, &blob);
    curl_easy_setopt(easy, CURLOPT_CAPATH, nullptr);
  } else if (has_extra()) {
    constexpr size_t bundle_bytes_max = size_t{16} << 20;
    std::string both;
    for (const std::string& path : {bundle_, extra_}) {
      if (const auto text = config::read_file(path, bundle_bytes_max)) both += text.value() + '\n';
    }
    curl_blob blob{both.data(), both.size(), CURL_BLOB_COPY};
    curl_easy_setopt(easy, CURLOPT_CAINFO_BLOB, &blob);
  } else if (!bundle_.empty()) {
    curl_easy_setopt(easy, CURLOPT_CAINFO, bundle_.c_str());
  }
}

// OpenSSL prefers a verification store to the context's ordinary one, which stays libcurl's.
CURLcode Authorities::on_connection(CURL*, void* context, void* self) {
  auto& authorities = *static_cast<Authorities*>(self);
  if (authorities.refresh() && SSL_CTX_ctrl(static_cast<SSL_CTX*>(context), SSL_CTRL_SET_VERIFY_CERT_STORE, 1,
                                            authorities.parsed_.get()) == 1)
    return CURLE_OK;
  ERR_clear_error();
  return CURLE_SSL_CACERT_BADFILE;
}

bool Authorities::refresh() {
  std::string version = version_of_file(bundle_) + version_of_file(extra_) + version_of_file(directory_);
  if (parsed_ && version == parsed_version_) return true;
  std::shared_ptr<X509_STORE> store(X509_STORE_new(), X509_STORE_free);
  if (!store || X509_STORE_load_file(store.get(), bundle_.c_str()) != 1) return false;
  if (has_extra() && X509_STORE_load_file(store.get(), extra_.c_str()) != 1) ERR_clear_error();
  if (!directory_.empty() && X509_STORE_load_path(store.get(), directory_.c_str()) != 1) return false;
  // As in libcurl, an intermediate authority may be trusted without its root.
  X509_STORE_set_flags(store.get(), X509_V_FLAG_TRUSTED_FIRST | X509_V_FLAG_PARTIAL_CHAIN);
  parsed_ = std::move(store);
  parsed_version_ = std::move(version);
  return true;
}

}  // namespace bellhop
