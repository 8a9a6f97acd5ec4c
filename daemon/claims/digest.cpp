#include "daemon/claims/digest.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <new>

namespace bellhop {

namespace {

Buffer digest_of(Digest digest, Bytes bytes) {
  digest.update(bytes);
  return digest.finish();
}

}  // namespace

Digest::Digest(const EVP_MD* kind) : kind_(kind), context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  if (context_ == nullptr || EVP_DigestInit_ex(context_.get(), kind_, nullptr) != 1) throw std::bad_alloc();
}

Digest Digest::sha256() {
  return Digest(EVP_sha256());
}

Digest Digest::md5() {
  return Digest(EVP_md5());
}

void Digest::update(Bytes piece) {
  EVP_DigestUpdate(context_.get(), piece.data(), piece.size());
}

Buffer Digest::finish() {
  Buffer out(EVP_MAX_MD_SIZE);
  unsigned int count = 0;
  EVP_DigestFinal_ex(context_.get(), out.data(), &count);
  EVP_DigestInit_ex(context_.get(), kind_, nullptr);
  out.resize(count);
  return out;
}

std::string sha256_hex(Bytes bytes) {
  return to_hex(digest_of(Digest::sha256(), bytes));
}

Buffer md5_of(Bytes bytes) {
  return digest_of(Digest::md5(), bytes);
}

Buffer hmac_sha256(Bytes key, std::string_view text) {
  Buffer out(EVP_MAX_MD_SIZE);
  unsigned int count = 0;
  const Bytes data = as_bytes(text);
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), data.data(), data.size(), out.data(), &count);
  out.resize(count);
  return out;
}

}  // namespace bellhop
