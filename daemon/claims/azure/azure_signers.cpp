#include "daemon/claims/azure/azure_signers.h"

#include <algorithm>
#include <map>

#include "daemon/base/epoch.h"
#include "daemon/claims/digest.h"
#include "proto/percent.h"

namespace bellhop {

namespace {

std::vector<std::string> common_headers(const RemoteRequest& request) {
  std::vector<std::string> headers = request.headers;
  headers.emplace_back("x-ms-version: 2021-08-06");
  headers.push_back("x-ms-date: " + utc_now("%a, %d %b %Y %H:%M:%S GMT"));
  // Otherwise libcurl calls the body a form.
  if (request.method == "PUT") headers.emplace_back("content-type: application/octet-stream");
  return headers;
}

// A line for each parameter, decoded and sorted. No request has a parameter twice.
std::string canonical_query(std::string_view query) {
  std::map<std::string_view, std::string> parameters;
  while (!query.empty()) {
    const std::string_view parameter = query.substr(0, query.find('&'));
    query.remove_prefix(std::min(parameter.size() + 1, query.size()));
    const size_t equals = parameter.find('=');
    parameters[parameter.substr(0, equals)] = proto::percent_decoded(parameter.substr(equals + 1)).value();
  }
  std::string out;
  for (const auto& [name, value] : parameters) out += "\n" + std::string(name) + ":" + value;
  return out;
}

class KeySigner : public Signer {
 public:
  KeySigner(std::string account, std::string key) : account_(std::move(account)), key_(std::move(key)) {}
  std::vector<std::string> sign(const RemoteRequest& request) const override {
    std::vector<std::string> headers = common_headers(request);
    const Buffer signature = hmac_sha256(as_bytes(key_), azure_string_to_sign(account_, request, headers));
    headers.push_back("authorization: SharedKey " + account_ + ":" + to_base64(signature));
    return headers;
  }

 private:
  const std::string account_, key_;
};

class SasSigner : public Signer {
 public:
  explicit SasSigner(std::string sas) : sas_(std::move(sas)) {}
  std::vector<std::string> sign(const RemoteRequest& request) const override {
    return common_headers(request);
  }
  std::string url_of(const RemoteRequest& request) const override {
    return request.url + (request.url.find('?') == std::string::npos ? '?' : '&') + sas_;
  }

 private:
  const std::string sas_;
};

class TokenSigner : public Signer {
 public:
  explicit TokenSigner(std::string token) : token_(std::move(token)) {}
  std::vector<std::string> sign(const RemoteRequest& request) const override {
    std::vector<std::string> headers = common_headers(request);
    headers.push_back("authorization: Bearer " + token_);
    return headers;
  }

 private:
  const std::string token_;
};

}  // namespace

std::string azure_string_to_sign(const std::string& account, const RemoteRequest& request,
                                 const std::vector<std::string>& headers) {
  std::map<std::string, std::string> fields;
  for (const std::string& header : headers) {
    const size_t colon = header.find(": ");
    fields[header.substr(0, colon)] = header.substr(colon + 2);
  }
  if (request.body && request.body->size_bytes() != 0)
    fields["content-length"] = std::to_string(request.body->size_bytes());

  std::string text = request.method + "\n";
  for (const char* name :
       {"content-encoding", "content-language", "content-length", "content-md5", "content-type", "date",
        "if-modified-since", "if-match", "if-none-match", "if-unmodified-since", "range"})
    text += fields[name] + "\n";
  for (const auto& [name, value] : fields) {
    if (name.starts_with("x-ms-")) text += name + ":" + value + "\n";
  }
  const std::string_view url = request.url;
  const size_t path = url.find('/', url.find("://") + 3), query = url.find('?', path);
  text += "/" + account + std::string(url.substr(path, query - path));
  return query == std::string_view::npos ? text : text + canonical_query(url.substr(query + 1));
}

std::shared_ptr<const Signer> azure_key_signer(std::string account, std::string key) {
  return std::make_shared<KeySigner>(std::move(account), std::move(key));
}

std::shared_ptr<const Signer> azure_sas_signer(std::string sas) {
  return std::make_shared<SasSigner>(std::move(sas));
}

std::shared_ptr<const Signer> azure_token_signer(std::string token) {
  return std::make_shared<TokenSigner>(std::move(token));
}

}  // namespace bellhop
