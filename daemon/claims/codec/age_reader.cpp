#include "daemon/claims/codec/age_reader.h"

#include <fmt/format.h>
#include <openssl/crypto.h>

#include <algorithm>

namespace bellhop {

namespace {

constexpr size_t sealed_chunk_bytes = age_chunk_bytes + age_tag_bytes;
constexpr size_t header_step_bytes = 4096;

}  // namespace

void AgeReader::feed(Bytes input, bool is_last) {
  input_ = input;
  is_last_input_ = is_last;
}

size_t AgeReader::input_bytes_near(size_t bytes_max) const {
  const size_t chunks_bytes = bytes_max / sealed_chunk_bytes * sealed_chunk_bytes;
  return cipher_ && chunks_bytes > held_.size() ? chunks_bytes - held_.size() : bytes_max;
}

void AgeReader::hold(size_t count) {
  put(held_, input_.first(count));
  input_ = input_.subspan(count);
}

Result<Bytes> AgeReader::next(std::span<uint8_t> into) {
  if (!cipher_) {
    if (const auto read = read_header(); !read) return Error{read.error()};
  }
  if (!cipher_ || is_done_) return Bytes();
  const size_t available = held_.size() + input_.size();
  const bool is_last = is_last_input_ && available <= sealed_chunk_bytes;
  if (!is_last && available < sealed_chunk_bytes) {
    hold(input_.size());
    return Bytes();
  }
  const size_t count = std::min(available, sealed_chunk_bytes);
  Bytes sealed;
  if (held_.empty()) {
    sealed = input_.first(count);
    input_ = input_.subspan(count);
  } else {
    hold(count - held_.size());
    sealed = held_;
  }
  if (into.empty() || into.size() + age_tag_bytes < count) {
    plain_.resize(std::max(plain_.size(), count));
    into = plain_;
  }
  const bool is_authentic = checker_ ? checker_->is_authentic(chunks_, is_last, sealed)
                                     : cipher_->open(chunks_, is_last, sealed, into.data());
  if (!is_authentic) return why_not_authentic(sealed, is_last);
  if (count == age_tag_bytes && chunks_ != 0)
    return Error{"the object is not an age file: its last chunk is empty"};
  held_.clear();
  ++chunks_;
  is_done_ = is_last;
  return Bytes(into).first(count - age_tag_bytes);
}

Error AgeReader::why_not_authentic(Bytes sealed, bool is_last) {
  const uint64_t number = chunks_ + 1;
  if (sealed.size() < age_tag_bytes) return {fmt::format("the object is cut off in chunk {}", number)};
  plain_.resize(sealed_chunk_bytes);
  if (sealed.size() == sealed_chunk_bytes && cipher_->open(chunks_, !is_last, sealed, plain_.data())) {
    if (is_last) return {fmt::format("the object is cut off at the end of chunk {}", number)};
    return {fmt::format("the object goes on after its last chunk, number {}", number)};
  }
  return {fmt::format("the object was changed{}: chunk {} fails authentication", is_last ? " or cut off" : "",
                      number)};
}

// Leaves `cipher_` empty if it needs more input.
Result<void> AgeReader::read_header() {
  std::optional<proto::AgeHeader> header;
  while (!header || held_.size() < header->size_bytes + age_nonce_bytes) {
    if (input_.empty())
      return is_last_input_ ? Error{"the object is cut off in its age header"} : Result<void>();
    hold(std::min(input_.size(), header_step_bytes));
    auto parsed = proto::parse_age_header(held_);
    if (!parsed) return Error{"the object is not an age file: " + parsed.error()};
    header = std::move(parsed.value());
  }
  const auto file_key = file_key_of(*header);
  if (!file_key) return Error{file_key.error()};
  const auto mac = age_header_mac(file_key.value(), Bytes(held_).first(header->covered_bytes));
  if (!mac) return Error{mac.error()};
  if (CRYPTO_memcmp(mac.value().data(), header->mac.data(), header->mac.size()) != 0)
    return Error{"the object was changed: its age header fails authentication"};
  const Bytes nonce = Bytes(held_).subspan(header->size_bytes, age_nonce_bytes);
  auto cipher = AgeCipher::derive(file_key.value(), nonce, "payload");
  if (!cipher) return Error{cipher.error()};
  if (!decrypts_) {
    auto checker = AgeTagChecker::derive(file_key.value(), nonce, "payload");
    if (!checker) return Error{checker.error()};
    checker_ = std::move(checker.value());
  }
  cipher_ = std::move(cipher.value());
  held_.erase(held_.begin(),
              held_.begin() + static_cast<std::ptrdiff_t>(header->size_bytes + age_nonce_bytes));
  return {};
}

Result<AgeFileKey> AgeReader::file_key_of(const proto::AgeHeader& header) {
  for (const AgeIdentity& identity : identities_) {
    for (const proto::AgeStanza& stanza : header.stanzas) {
      const auto file_key = identity.unwrap(stanza);
      if (!file_key) return Error{"the object cannot be opened: " + file_key.error()};
      if (file_key.value()) return *file_key.value();
    }
  }
  lacks_identity_ = true;
  return Error{"the object is encrypted for another key: no identity opens it"};
}

}  // namespace bellhop
