// The digests in requests to object stores: SHA-256 for signatures, MD5 as the checksum of a body.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "proto/bytes.h"
#include "proto/text.h"

struct evp_md_ctx_st;  // OpenSSL's
struct evp_md_st;

namespace bellhop {

class Digest {
 public:
  static Digest sha256();
  static Digest md5();

  void update(Bytes piece);
  // Returns the digest's bytes (32 of SHA-256, 16 of MD5), and starts anew.
  Buffer finish();

 private:
  explicit Digest(const evp_md_st* kind);
  const evp_md_st* kind_;
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

// 64 lower-case hex digits.
std::string sha256_hex(Bytes bytes);
Buffer md5_of(Bytes bytes);
// RFC 2104.
Buffer hmac_sha256(Bytes key, std::string_view text);

}  // namespace bellhop
