#include "config/load_s3_store.h"

#include <algorithm>

#include "config/load_object_store.h"
#include "config/spelling.h"

namespace bellhop::config {

namespace {

void read_sse(Section& section, S3Store& out) {
  const auto value = section.find("sse");
  if (!value) return;
  const auto text = value->text();
  if (!text) return;
  if (is_word(*text, "none")) return;
  for (const char* plain : {"AES256", "aws:fsx", "aws:backup"}) {
    if (!is_word(*text, plain)) continue;
    out.sse = plain;
    return;
  }
  // The longer first: "dsse" is no key's id.
  for (const std::string_view kms : {"aws:kms:dsse", "aws:kms"}) {
    if (!lower_case(*text).starts_with(kms)) continue;
    const std::string_view rest = std::string_view(*text).substr(kms.size());
    bool good = rest.empty() || (rest.front() == ':' && rest.size() > 1 && rest.size() <= 2048);
    for (const char c : rest) good = good && (is_unreserved(c) || c == ':' || c == '/');
    if (!good) break;
    out.sse = kms;
    if (!rest.empty()) out.kms_key_id = rest.substr(1);
    return;
  }
  value->error_with_value(
      "is not known, allowed: none, AES256, aws:kms[:KEY_ID], aws:kms:dsse[:KEY_ID], aws:fsx, aws:backup");
}

void read_s3_credentials(Section& section, S3Store& out) {
  bool are_read = true;
  const auto read = [&](const char* key, std::string& into) {
    const auto value = section.find(key);
    if (!value) return;
    auto text = &into == &out.access_key ? value->text() : value->secret();
    if (text)
      into = std::move(*text);
    else
      are_read = false;
  };
  read("access_key", out.access_key);
  read("secret_key", out.secret_key);
  read("session_token", out.session_token);
  if (!are_read) return;  // that was told, and an empty one says nothing
  for (const auto& [key, text] :
       {std::pair("access_key", &out.access_key), std::pair("secret_key", &out.secret_key),
        std::pair("session_token", &out.session_token)}) {
    const auto is_odd = [](char c) { return c <= ' ' || c >= 0x7f; };
    if (std::any_of(text->begin(), text->end(), is_odd))
      section.find(key)->error("has an invalid character, allowed: printable ASCII without blanks");
  }
  if (out.access_key.empty() != out.secret_key.empty()) {
    const char* const empty = out.access_key.empty() ? "access_key" : "secret_key";
    const std::string text =
        "is empty but the other key is set, allowed: both or "
        "none (then the environment's, or the shared credentials file's)";
    if (const auto value = section.find(empty)) {
      value->error(text);
    } else {
      section.missing(empty, text);
    }
  } else if (out.access_key.empty() && !out.session_token.empty()) {
    section.find("session_token")->error("is set without access_key and secret_key, allowed: all three");
  }
}

}  // namespace

S3Store read_s3(Section& section) {
  S3Store out;
  read_endpoint(section, out);
  if (const auto region = section.find("region")) {
    if (auto text = region->text()) {
      bool good = text->size() <= 64;
      for (const char c : *text) good = good && is_unreserved(c);
      if (good)
        out.region = std::move(*text);
      else
        region->error_with_value(
            "is not a valid region name, allowed: letters, digits, '-', as in eu-west-1");
    }
  }
  read_bucket(section, "s3", out.bucket, out);
  read_prefix(section, out);
  section.read("path_style", out.path_style);
  if (!out.path_style && !out.endpoint.empty() && is_ip_endpoint(out.endpoint))
    section.find("path_style")
        ->error("is false while endpoint is an IP address, which cannot have subdomains, allowed: true");
  read_s3_credentials(section, out);
  read_sse(section, out);
  read_requests_and_retention(section, out);
  return out;
}

}  // namespace bellhop::config
