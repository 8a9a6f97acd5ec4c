// The cryptography of age v1 (c2sp.org/age), on OpenSSL's primitives. Failures that OpenSSL can only have
// without memory or without these algorithms are errors like any other.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>

#include "proto/age_header.h"
#include "proto/bytes.h"
#include "proto/result.h"

struct evp_pkey_st;  // OpenSSL's
struct evp_cipher_ctx_st;
struct evp_mac_ctx_st;

namespace bellhop {

inline constexpr size_t age_chunk_bytes = 64 * 1024, age_tag_bytes = 16, age_nonce_bytes = 16;

using AgeFileKey = std::array<uint8_t, 16>;

// ChaCha20-Poly1305 under a derived key. One thread at a time.
class AgeCipher {
 public:
  // The key is HKDF-SHA-256 of the three.
  static Result<AgeCipher> derive(Bytes secret, Bytes salt, std::string_view info);

  // `number` counts chunks from 0. `out` has room for `plain` and the tag.
  [[nodiscard]] bool seal(uint64_t number, bool is_last, Bytes plain, uint8_t* out);
  // `out` has room for `sealed` without its tag. False: it is not authentic, and `out` must not be used.
  [[nodiscard]] bool open(uint64_t number, bool is_last, Bytes sealed, uint8_t* out);

 private:
  bool start(uint64_t number, bool is_last, bool encrypts);

  std::unique_ptr<evp_cipher_ctx_st, void (*)(evp_cipher_ctx_st*)> context_{nullptr, nullptr};
};

// Checks the tags of an AgeCipher's chunks without decrypting them, in a quarter of the time. One thread at a
// time.
class AgeTagChecker {
 public:
  // As AgeCipher's.
  static Result<AgeTagChecker> derive(Bytes secret, Bytes salt, std::string_view info);

  // Whether AgeCipher::open would succeed.
  [[nodiscard]] bool is_authentic(uint64_t number, bool is_last, Bytes sealed);

 private:
  std::shared_ptr<evp_cipher_ctx_st> chacha20_;
  std::shared_ptr<evp_mac_ctx_st> poly1305_;
};

// An X25519 key pair. Any thread.
class AgeIdentity {
 public:
  static Result<AgeIdentity> of(const proto::AgeKey& secret_key);

  const proto::AgeKey& recipient() const { return public_key_; }
  // Nothing: the stanza is for another identity. Error: its share is a point of low order.
  Result<std::optional<AgeFileKey>> unwrap(const proto::AgeStanza& stanza) const;
  // With an ephemeral identity of its own. Error: `recipient` is a point of low order.
  static Result<proto::AgeStanza> wrap(const AgeFileKey& file_key, const proto::AgeKey& recipient);

 private:
  Result<AgeCipher> wrapping_cipher(const proto::AgeKey& peer, const proto::AgeKey& share,
                                    const proto::AgeKey& recipient) const;

  std::shared_ptr<evp_pkey_st> key_;
  proto::AgeKey public_key_{};
};

Result<std::array<uint8_t, 32>> age_header_mac(const AgeFileKey& file_key, Bytes covered);

}  // namespace bellhop
