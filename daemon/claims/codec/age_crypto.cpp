#include "daemon/claims/codec/age_crypto.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>

#include <algorithm>
#include <string>

#include "daemon/os/random_bytes.h"

namespace bellhop {

namespace {

using KeyContext = std::unique_ptr<EVP_PKEY_CTX, decltype(&EVP_PKEY_CTX_free)>;

// A key that leaves no copy in memory.
struct WipedKey : std::array<uint8_t, 32> {
  ~WipedKey() { OPENSSL_cleanse(data(), size()); }
};

Error openssl_failed(const char* algorithm) {
  ERR_clear_error();
  return {std::string("OpenSSL does not compute ") + algorithm};
}

int int_size(Bytes bytes) {
  return static_cast<int>(bytes.size());
}

bool hkdf(Bytes secret, Bytes salt, std::string_view info, WipedKey& out) {
  const KeyContext context(EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, nullptr), EVP_PKEY_CTX_free);
  size_t count = out.size();
  return context != nullptr && EVP_PKEY_derive_init(context.get()) == 1 &&
         EVP_PKEY_CTX_set_hkdf_md(context.get(), EVP_sha256()) == 1 &&
         EVP_PKEY_CTX_set1_hkdf_key(context.get(), secret.data(), int_size(secret)) == 1 &&
         (salt.empty() || EVP_PKEY_CTX_set1_hkdf_salt(context.get(), salt.data(), int_size(salt)) == 1) &&
         EVP_PKEY_CTX_add1_hkdf_info(context.get(), as_bytes(info).data(), int_size(as_bytes(info))) == 1 &&
         EVP_PKEY_derive(context.get(), out.data(), &count) == 1;
}

// An 11-byte big-endian counter, and a byte that marks the last chunk.
std::array<uint8_t, 12> chunk_nonce(uint64_t number, bool is_last) {
  std::array<uint8_t, 12> nonce{};
  store_u64(nonce.data() + 3, number);
  nonce.back() = is_last ? 1 : 0;
  return nonce;
}

}  // namespace

Result<AgeCipher> AgeCipher::derive(Bytes secret, Bytes salt, std::string_view info) {
  WipedKey key{};
  if (!hkdf(secret, salt, info, key)) return openssl_failed("HKDF");
  AgeCipher cipher;
  cipher.context_ = {EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free};
  if (cipher.context_ == nullptr ||
      EVP_CipherInit_ex(cipher.context_.get(), EVP_chacha20_poly1305(), nullptr, key.data(), nullptr, 1) != 1)
    return openssl_failed("ChaCha20-Poly1305");
  return cipher;
}

bool AgeCipher::start(uint64_t number, bool is_last, bool encrypts) {
  const auto nonce = chunk_nonce(number, is_last);
  return EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, nonce.data(), encrypts ? 1 : 0) == 1;
}

bool AgeCipher::seal(uint64_t number, bool is_last, Bytes plain, uint8_t* out) {
  int count = 0;
  uint8_t* const tag = out + plain.size();
  return start(number, is_last, true) &&
         (plain.empty() ||
          EVP_CipherUpdate(context_.get(), out, &count, plain.data(), int_size(plain)) == 1) &&
         EVP_CipherFinal_ex(context_.get(), tag, &count) == 1 &&
         EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_GET_TAG, age_tag_bytes, tag) == 1;
}

bool AgeCipher::open(uint64_t number, bool is_last, Bytes sealed, uint8_t* out) {
  if (sealed.size() < age_tag_bytes) return false;
  const Bytes text = sealed.first(sealed.size() - age_tag_bytes);
  std::array<uint8_t, age_tag_bytes> tag{};
  std::copy_n(sealed.last(age_tag_bytes).begin(), age_tag_bytes, tag.begin());
  int count = 0;
  return start(number, is_last, false) &&
         EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_SET_TAG, age_tag_bytes, tag.data()) == 1 &&
         (text.empty() || EVP_CipherUpdate(context_.get(), out, &count, text.data(), int_size(text)) == 1) &&
         EVP_CipherFinal_ex(context_.get(), tag.data(), &count) == 1;
}

Result<AgeTagChecker> AgeTagChecker::derive(Bytes secret, Bytes salt, std::string_view info) {
  WipedKey key{};
  if (!hkdf(secret, salt, info, key)) return openssl_failed("HKDF");
  const std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> mac(EVP_MAC_fetch(nullptr, "POLY1305", nullptr),
                                                              EVP_MAC_free);
  AgeTagChecker checker;
  checker.chacha20_.reset(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  if (mac != nullptr) checker.poly1305_.reset(EVP_MAC_CTX_new(mac.get()), EVP_MAC_CTX_free);
  if (checker.chacha20_ == nullptr || checker.poly1305_ == nullptr ||
      EVP_EncryptInit_ex(checker.chacha20_.get(), EVP_chacha20(), nullptr, key.data(), nullptr) != 1)
    return openssl_failed("ChaCha20 and Poly1305");
  return checker;
}

// RFC 8439, section 2.8, without additional data.
bool AgeTagChecker::is_authentic(uint64_t number, bool is_last, Bytes sealed) {
  if (sealed.size() < age_tag_bytes) return false;
  const Bytes text = sealed.first(sealed.size() - age_tag_bytes);
  // Poly1305's key is the start of block 0. OpenSSL takes the block's number in front of the nonce.
  std::array<uint8_t, 16> block{};
  std::ranges::copy(chunk_nonce(number, is_last), block.begin() + 4);
  WipedKey key{};
  // Zeros up to a multiple of 16 bytes, then the little-endian sizes of the additional data and the text.
  std::array<uint8_t, 32> trailer{};
  const size_t padding_bytes = (16 - text.size() % 16) % 16;
  for (size_t i = 0; i < 8; ++i)
    trailer[padding_bytes + 8 + i] = static_cast<uint8_t>(uint64_t{text.size()} >> (8 * i));
  std::array<uint8_t, age_tag_bytes> tag{};
  int key_bytes = 0;
  size_t tag_bytes = 0;
  return EVP_EncryptInit_ex(chacha20_.get(), nullptr, nullptr, nullptr, block.data()) == 1 &&
         EVP_EncryptUpdate(chacha20_.get(), key.data(), &key_bytes, key.data(), int_size(key)) == 1 &&
         EVP_MAC_init(poly1305_.get(), key.data(), key.size(), nullptr) == 1 &&
         EVP_MAC_update(poly1305_.get(), text.data(), text.size()) == 1 &&
         EVP_MAC_update(poly1305_.get(), trailer.data(), padding_bytes + 16) == 1 &&
         EVP_MAC_final(poly1305_.get(), tag.data(), &tag_bytes, tag.size()) == 1 &&
         CRYPTO_memcmp(tag.data(), sealed.last(age_tag_bytes).data(), age_tag_bytes) == 0;
}

Result<AgeIdentity> AgeIdentity::of(const proto::AgeKey& secret_key) {
  AgeIdentity identity;
  identity.key_.reset(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, secret_key.data(), secret_key.size()),
      EVP_PKEY_free);
  size_t count = identity.public_key_.size();
  if (identity.key_ == nullptr ||
      EVP_PKEY_get_raw_public_key(identity.key_.get(), identity.public_key_.data(), &count) != 1)
    return openssl_failed("X25519");
  return identity;
}

Result<AgeCipher> AgeIdentity::wrapping_cipher(const proto::AgeKey& peer, const proto::AgeKey& share,
                                               const proto::AgeKey& recipient) const {
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> peer_key(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, nullptr, peer.data(), peer.size()), EVP_PKEY_free);
  const KeyContext context(EVP_PKEY_CTX_new(key_.get(), nullptr), EVP_PKEY_CTX_free);
  if (peer_key == nullptr || context == nullptr || EVP_PKEY_derive_init(context.get()) != 1 ||
      EVP_PKEY_derive_set_peer(context.get(), peer_key.get()) != 1)
    return openssl_failed("X25519");
  WipedKey shared{};
  size_t count = shared.size();
  // OpenSSL refuses a shared secret of zeros, as age demands.
  if (EVP_PKEY_derive(context.get(), shared.data(), &count) != 1) {
    ERR_clear_error();
    return Error{"an X25519 key is a point of low order, which keeps no secret"};
  }
  Buffer salt(share.begin(), share.end());
  put(salt, recipient);
  return AgeCipher::derive(shared, salt, "age-encryption.org/v1/X25519");
}

Result<std::optional<AgeFileKey>> AgeIdentity::unwrap(const proto::AgeStanza& stanza) const {
  auto cipher = wrapping_cipher(stanza.ephemeral_share, stanza.ephemeral_share, public_key_);
  if (!cipher) return Error{cipher.error()};
  AgeFileKey file_key{};
  return cipher.value().open(0, false, stanza.wrapped_key, file_key.data()) ? std::optional(file_key)
                                                                            : std::nullopt;
}

Result<proto::AgeStanza> AgeIdentity::wrap(const AgeFileKey& file_key, const proto::AgeKey& recipient) {
  WipedKey secret{};
  random_bytes(secret);
  const auto ephemeral = of(secret);
  if (!ephemeral) return Error{ephemeral.error()};
  proto::AgeStanza stanza{ephemeral.value().public_key_, {}};
  auto cipher = ephemeral.value().wrapping_cipher(recipient, stanza.ephemeral_share, recipient);
  if (!cipher) return Error{cipher.error()};
  if (!cipher.value().seal(0, false, file_key, stanza.wrapped_key.data()))
    return openssl_failed("ChaCha20-Poly1305");
  return stanza;
}

Result<std::array<uint8_t, 32>> age_header_mac(const AgeFileKey& file_key, Bytes covered) {
  WipedKey key{};
  std::array<uint8_t, 32> mac{};
  if (!hkdf(file_key, {}, "header", key) || HMAC(EVP_sha256(), key.data(), int_size(key), covered.data(),
                                                 covered.size(), mac.data(), nullptr) == nullptr)
    return openssl_failed("HMAC-SHA-256");
  return mac;
}

}  // namespace bellhop
